//go:build linux

// Checks of values that start no pod.

package main

import (
	"regexp"
	"strings"

	"drystone/load/internal/must"
)

func checkValues() {
	sh(`helm lint --strict "$1" --set image.repository=drystone`, chart())
	checkBadValues()
	checkRendering()
	checkCommonValues()
}

func checkBadValues() {
	for value, message := range map[string]string{
		"replicas=0":                      "replicas",
		"replicas=8":                      "replicas",
		"replica=3":                       "not allowed",
		"image.repository=":               "set image.repository",
		"image.repository=r/d:v1":         "goes in image.tag",
		"image.repository=r/d@sha256:0":   "in image.digest",
		"image.tag=sha256:0":              "in image.digest",
		"image.digest=0":                  "digest",
		"restore.url=file:///a":           "not on a mounted volume",
		"restore.snapshot=/a":             "not on a mounted volume",
		"tls.peerSecret=a":                "set both",
		"auth.rootSecret=a":               "does not protect the peer port",
		"backup.retention=7d":             "retention",
		"backup.url=file:///a":            "all members share",
		"autoCompaction.mode=revision":    "must be a number",
		"extraArgs={--join=http://a}":     "extraArgs must not",
		"extraArgs={--force-new-cluster}": "extraArgs must not",
		"storage.ephemeral=true":          "requires replicas=1",
		"fullnameOverride=a.b":            "fullnameOverride",
		"console.publicUrl=http://a":      "publicUrl",
		"console.publicUrl=https://a":     "no login method",
	} {
		expectError(deploy("bad", value), message)
	}
	for name, values := range map[string]string{
		"ETCD_FORCE_NEW_CLUSTER":     "",
		"ETCD_INITIAL_CLUSTER_STATE": "",
		"ETCD_WAL_DIR":               "",
		"ETCD_AUTO_COMPACTION_MODE":  "",
		"ETCD_BACKUP_URL":            "backup.url=s3://b",
		"ETCD_LOG_LEVEL":             "extraArgs={--log-level=info}",
		"ETCD_LEADER_PRIORITY":       "preferredZone=a",
		"ZONE":                       "preferredZone=a",
		"FOUNDED":                    "",
	} {
		expectError(deploy("bad", variable(name)+values), "extraEnv must not contain "+name)
	}
	for _, path := range []string{
		"/tmp/b", "/shared2", "/shared/../tmp", "/shared,extraVolumeMounts[0].readOnly=true",
		"/shared/a/b,extraVolumes[1].name=e,extraVolumes[1].emptyDir.medium=Memory," +
			"extraVolumeMounts[1].name=e,extraVolumeMounts[1].mountPath=/shared/a/",
	} {
		expectError(deploy("bad", sharedVolume+"backup.url=file://"+path), "all members share")
	}
}

func checkRendering() {
	empty := regexp.MustCompile(`(?m): ?(null|""|\{\}|\[\])?$`)
	render := func(values string) (string, error) {
		text, err := run("helm", "template", chart(), "--set",
			"image.repository=r:5000/d,backup.url=s3://b,restore.url=s3://a,tls.issuerRef.name=ca,"+values)
		return empty.ReplaceAllString(text, ":"), err
	}
	digest := "sha256:" + strings.Repeat("0", 64)
	must.Hold(strings.Count(must.Get(render("image.tag=v1,image.digest="+digest)), `"r:5000/d:v1@`+digest) == 4, "wrong image")

	// The schema refuses a null, or it changes nothing, or it turns off one of these.
	optional := regexp.MustCompile(`^resources|^podSecurityContext|url$|issuerRef$`)
	usual := must.Get(render(""))
	const listKeys = `awk -F '[ :]+' '/^[a-z]/ {print top = $1} /^  [a-z]/ {print top "." $2}' "$1/values.yaml"`
	for _, key := range strings.Fields(sh(listKeys, chart())) {
		if text, err := render(key + "=null"); err != nil {
			expectError(err, "specifications of the schema")
		} else {
			must.Hold(text == usual || optional.MatchString(key), "%v=null changes the release", key)
		}
	}
}

// checkCommonValues covers the values that other charts of etcd have, and tools that only render.
func checkCommonValues() {
	render := func(values string, flags ...string) string {
		args := []string{"template", "a", chart(), "--set", "image.repository=r.example/x/d," + values}
		return must.Get(run("helm", append(args, flags...)...))
	}
	for _, c := range []struct {
		values, text string
		count        int
	}{
		{"", "minReadySeconds: 35\n", 1},
		{"minReadySeconds=0", "minReadySeconds: 0\n", 1},
		{"fullnameOverride=etcd", "a-drystone", 0},
		{"console.publicUrl=https://a,auth.rootSecret=r,networkPolicy.external=true", `name: "a-drystone-console"`, 2},
		{"console.publicUrl=https://a,console.userHeader=U,console.proxySecret=s", "--secret-file=", 1},
		{"fullnameOverride=etcd", "serviceName: etcd-peers", 1},
		{"service.type=NodePort", "type: NodePort", 1},
		{"service.annotations.k=v", `annotations: {"k":"v"}`, 1},
		{"affinity.nodeAffinity.k=v", `{"nodeAffinity":{"k":"v"},"podAntiAffinity":{"required`, 1},
		{"affinity.nodeAffinity.k=v", `{nodeAffinity: {"k":"v"}}`, 2},
		{"affinity.podAntiAffinity.k=v", `affinity: {"podAntiAffinity":{"k":"v"}}`, 1},
		{"global.imageRegistry=m:5000", `image: "m:5000/x/d:`, 4},
		{"global.imageRegistry=m:5000,image.repository=x/d", `image: "m:5000/x/d:`, 4},
		{"global.imagePullSecrets={s},image.pullSecrets={s}", `- name: "s"`, 3},
		{"global.imagePullSecrets[0].name=s", `- name: "s"`, 3},
		{variable("ETCD_BACKUP_URL"), `"ETCD_BACKUP_URL"`, 2},
		{variable("ETCD_LOG_LEVEL"), `"ETCD_LOG_LEVEL"`, 2},
	} {
		count := strings.Count(render(c.values), c.text)
		must.Hold(count == c.count, "%v: found %v %v times", c.values, c.text, count)
	}

	// Before the first install, `pre` has only what the hooks before it have made.
	hooks := strings.Split(render("auth.rootSecret=root,networkPolicy.external=true", "--show-only=templates/hooks.yaml"), "\n---\n")
	var pre string
	for _, hook := range hooks {
		if strings.Contains(hook, `name: "a-drystone-pre"`) {
			pre = hook
		}
	}
	must.Hold(strings.Contains(pre, "configMap: {name: a-drystone-replicas}"), "pre has no scripts of its own")
	must.Hold(!strings.Contains(pre, "serviceAccountName"), "pre needs the release's account")
	for _, reference := range regexp.MustCompile(`Ref: \{.*`).FindAllString(pre, -1) {
		isThere := strings.Contains(reference, "a-drystone-replicas,") || strings.Contains(reference, "optional: true")
		must.Hold(isThere, "pre needs %v", reference)
	}
}

func variable(name string) string { return "extraEnv[0].name=" + name + ",extraEnv[0].value=v," }
