//go:build linux

package main

import (
	"errors"
	"fmt"
	"html"
	"io"
	"log"
	"net/http"
	"net/http/cookiejar"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

const (
	shop     = "/api/v1/namespaces/shop"
	shopApps = "/apis/apps/v1/namespaces/shop"
	replicas = 2
	// A page need not list more keys than this.
	pageKeys = 50
)

var shopKey = regexp.MustCompile(`^/registry/([^/]+/shop/|namespaces/shop$)`)

func checkRevert(store *clientv3.Client, backup string) {
	createShop()
	before := shopObjects()
	keys, revision := shopKeys(store)

	log.Printf("deleting %d keys after revision %d", len(keys), revision)
	must.Do(api.Call("DELETE", shop, "", nil))
	process.Await(func() error {
		left, _ := shopKeys(store)
		return errorUnless(len(left) == 0, "%d keys are left", len(left))
	})
	_, latest := shopKeys(store)
	ctl("compaction", fmt.Sprint(latest), "--physical")
	checkConsole(backup, revision, keys)

	if *stop {
		controllers.Kill()
	}
	log.Printf("reverted:\n%s", ctl("revert", "/registry/", "--match", "/registry/*/shop/*",
		"--match", "/registry/namespaces/shop", "--to", fmt.Sprint(revision), "--backup", backup, "--yes"))
	checkObjects(before)
	if *stop {
		startControllers("controllers-again")
	}
	time.Sleep(*settle) // nothing tells when the garbage collector has seen them all
	checkObjects(before)
	awaitPods(replicas * *deployments)

	log.Print("scaling")
	must.Do(api.Call("PATCH", shopApps+"/deployments/web-0", fmt.Sprintf(`{"spec": {"replicas": %d}}`, replicas+1), nil))
	awaitPods(replicas**deployments + 1)
}

func createShop() {
	must.Do(api.Call("POST", "/api/v1/namespaces", `{"metadata": {"name": "shop"}}`, nil))
	awaitNamespace("shop")
	for i := range *deployments {
		create := func(path, fields string) {
			body := `{"metadata": {"name": "NAME"}, ` + fields + "}"
			must.Do(api.Call("POST", path, strings.ReplaceAll(body, "NAME", fmt.Sprint("web-", i)), nil))
		}
		create(shop+"/configmaps", `"data": {"title": "NAME"}`)
		create(shop+"/secrets", `"stringData": {"login": "hunter2-NAME"}`)
		create(shopApps+"/deployments", fmt.Sprintf(`"spec": {"replicas": %d,
			"selector": {"matchLabels": {"app": "NAME"}},
			"template": {"metadata": {"labels": {"app": "NAME"}},
				"spec": {"containers": [{"name": "web", "image": "nginx"}]}}}`, replicas))
	}
	awaitPods(replicas * *deployments)
}

// awaitPods waits until there are that many pods, and the Deployments have counted them.
func awaitPods(want int) {
	process.Await(func() error {
		pods, counted := len(list(shop+"/pods")), 0
		for _, deployment := range list(shopApps + "/deployments") {
			count, _ := deployment.child("status")["replicas"].(float64)
			counted += int(count)
		}
		return errorUnless(pods == want && counted == want, "%d pods of %d, %d counted", pods, want, counted)
	})
}

// shopKeys leaves out events, which are written late and expire.
func shopKeys(store *clientv3.Client) ([]string, int64) {
	keys, revision := storedKeys(store)
	return slices.DeleteFunc(keys, func(key string) bool {
		return !shopKey.MatchString(key) || strings.HasPrefix(key, "/registry/events/")
	}), revision
}

// shopObjects returns the objects by kind and name, without what controllers may change.
func shopObjects() map[string]string {
	objects := map[string]string{}
	for kind, r := range discover() {
		if kind == "Event" || !r.Namespaced && kind != "Namespace" {
			continue
		}
		for _, o := range list(r.path("shop")) {
			delete(o, "status")
			delete(o.child("metadata"), "resourceVersion")
			delete(o.child("metadata"), "managedFields")
			if r.Namespaced || o.meta("name") == "shop" {
				objects[kind+" "+o.meta("name")] = o.String()
			}
		}
	}
	return objects
}

// checkObjects lets running controllers replace the objects that they own. The garbage collector
// remembers deleted owners (absentOwnerCache), and may delete their dependents again.
func checkObjects(before map[string]string) {
	now := shopObjects()
	var failures []error
	replaced := 0
	for name, was := range before {
		if is, exists := now[name]; is != was && !*stop && strings.Contains(was, `"ownerReferences":`) {
			replaced++
		} else if !exists {
			failures = append(failures, errors.New(name+" is missing"))
		} else if is != was {
			failures = append(failures, fmt.Errorf("%s differs:\nwas %s\nis  %s", name, was, is))
		}
	}
	must.Do(errors.Join(failures...))
	log.Printf("%d objects are as before; controllers replace %d", len(before)-replaced, replaced)
}

func checkConsole(backup string, revision int64, keys []string) {
	console := process.Start("console", "drystone", "ui", "--endpoints", endpoint, "--backup", backup, "--listen", "127.0.0.1:0")
	defer console.Kill()
	var address []byte
	process.Await(func() error {
		address = regexp.MustCompile(`(?m)^http://\S+/$`).Find(must.Get(os.ReadFile("console.log")))
		return errorUnless(address != nil, "the console has printed no address")
	})
	client := http.Client{Jar: must.Get(cookiejar.New(nil)), Timeout: process.Timeout}
	// The backup may not have the revision yet.
	process.Await(func() error {
		response := must.Get(client.Get(fmt.Sprintf("%schanges?prefix=/registry/&from=%d", address, revision)))
		defer response.Body.Close()
		page := must.Get(io.ReadAll(response.Body))
		must.Do(os.WriteFile("changes.html", page, 0o600))
		text := html.UnescapeString(string(page))
		must.Hold(!strings.Contains(text, "hunter2") && !strings.Contains(text, "aHVudGVy"), "changes.html shows a secret")
		for _, key := range keys[:min(len(keys), pageKeys)] {
			if !strings.Contains(text, key) {
				return fmt.Errorf("changes.html (%s) lacks %s", response.Status, key)
			}
		}
		return nil
	})
}
