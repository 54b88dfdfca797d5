//go:build linux

package main

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	_ "embed"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log"
	"regexp"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"sigs.k8s.io/yaml"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

//go:embed kinds.yaml
var samples []byte

var numberedField = regexp.MustCompile(`"#\d+":`)

func checkKinds(store *clientv3.Client) {
	resources := createSamples()
	keys, _ := storedKeys(store)
	seen := map[any]bool{}
	var failures []error
	for _, key := range keys {
		process.Await(func() error {
			stored, revision := decode(key)
			seen[stored["kind"]] = true
			if stored["kind"] == "RangeAllocation" { // stored, but not served
				return nil
			}
			served := fetch(resources, stored)
			if served.meta("resourceVersion") != fmt.Sprint(revision) {
				return errors.New(key + " has changed meanwhile")
			}
			failures = append(failures, compare(key, stored, served))
			return nil
		})
	}
	for kind := range resources {
		failures = append(failures, errorUnless(seen[kind], "no %s is stored; add one to kinds.yaml", kind))
	}
	must.Do(errors.Join(failures...))
	log.Printf("%d keys of %d kinds are decoded", len(keys), len(seen))
}

func createSamples() map[string]resource {
	var objects []object
	must.Do(yaml.Unmarshal(samples, &objects))
	resources := discover()
	for _, o := range objects {
		kind := o["kind"].(string)
		process.Await(func() error {
			if resources[kind].Name == "" { // a custom resource appears some time after its definition
				resources = discover()
			}
			return errorUnless(resources[kind].Name != "", "%s is not served", kind)
		})
		if o["metadata"] == nil {
			o["metadata"] = map[string]any{"name": "web"}
		}
		if kind == "CertificateSigningRequest" {
			key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
			request := must.Get(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key))
			o.child("spec")["request"] = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: request})
		}
		must.Do(api.Call("POST", resources[kind].path("default")+"?fieldValidation=Strict", o.String(), nil))
		// The API server adds some defaults when it reads. An update stores them.
		must.Do(api.Call("PATCH", resources[kind].path("default")+"/"+o.meta("name"), "{}", nil))
	}
	return resources
}

// decode returns the newest version of a key, as Drystone shows it.
func decode(key string) (stored object, revision int64) {
	var version struct {
		Revision      int64
		Format, Value string
	}
	for line := range bytes.Lines(ctl("history", key, "-w", "json", "--show-secrets")) {
		must.Do(json.Unmarshal(line, &version))
	}
	must.Hold(!numberedField.MatchString(version.Value), "%v has an unknown field:\n%v", key, version.Value)
	err := yaml.UnmarshalStrict([]byte(version.Value), &stored)
	must.Hold(err == nil, "%v: %v", key, err)
	label := fmt.Sprintf("Kubernetes %s %s", stored["apiVersion"], stored["kind"])
	must.Hold(version.Format == label || version.Format == "JSON", "%v is %v", key, version.Format)
	return stored, version.Revision
}

// fetch gets an object in the version in which it is stored, if that is served.
func fetch(resources map[string]resource, stored object) (served object) {
	r, isKnown := resources[stored["kind"].(string)]
	must.Hold(isKnown, "not served: %v", stored)
	if root := fmt.Sprint("/apis/", stored["apiVersion"]); strings.Count(root, "/") == 3 && api.Call("GET", root, "", nil) == nil {
		r.root = root
	}
	must.Do(api.Call("GET", r.path(stored.meta("namespace"))+"/"+stored.meta("name"), "", &served))
	return served
}

func compare(key string, stored, served object) error {
	if stored["apiVersion"] != served["apiVersion"] {
		log.Printf("%s is stored as %s, which is not served: comparing its metadata", key, stored["apiVersion"])
		stored, served = object{"metadata": stored["metadata"]}, object{"metadata": served["metadata"]}
	}
	for _, o := range []object{stored, served} {
		delete(o.child("metadata"), "resourceVersion")
		dropNulls(map[string]any(o))
	}
	return errorUnless(stored.String() == served.String(), "%s differs:\nstored %s\nserved %s", key, stored, served)
}

func dropNulls(value any) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			dropNulls(item)
		}
	case map[string]any:
		for name, child := range value {
			if dropNulls(child); child == nil {
				delete(value, name)
			}
		}
	}
}
