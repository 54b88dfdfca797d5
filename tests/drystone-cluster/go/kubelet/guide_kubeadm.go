//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"strings"

	"sigs.k8s.io/yaml"

	"drystone/load/internal/must"
)

func checkKubeadmGuide() {
	const definitions, prepare, convert, settings, rollBack = 0, 1, 2, 3, 4
	blocks := readGuide("kubeadm", 5)
	first := nodeTerminal("1", blocks[definitions])
	second := nodeTerminal("2", blocks[definitions])

	// Each step must keep the objects that were created before it.
	steps := 0
	migrate := func(shell terminal, block, drystones int) {
		steps++
		shell.do(fmt.Sprint("kubectl create configmap step-", steps))
		shell.migrate(blocks[block], drystones)
		// The API server has a connection per resource, and each reconnects after its own back-off.
		shell.await("kubectl get --raw /readyz && kubectl get configmaps && try_image " + realEtcd)
		shell.do(fmt.Sprintf("kubectl get configmap step-{1..%d}", steps))
	}

	must.Get(node("init", tag(realEtcd)))
	first.do(blocks[prepare])
	migrate(first, convert, 1)
	migrate(first, rollBack, 0)
	first.expectRefusal(blocks[rollBack], "runs etcd already")

	migrate(first, convert, 1)
	editKubeadmConfig(blocks[settings])
	first.do("ctl migrate finish")
	first.expectRefusal(blocks[rollBack], "migrate reopen --to 3.6")

	log.Print("a node joins that has never run etcd")
	must.Get(node("join", "2", "--control-plane"))
	first.await("ctl migrate check")
	first.do("ctl migrate reopen --to 3.6")
	second.await("ctl migrate check")

	log.Print("a flag that etcd lacks is found before the member stops")
	second.expectRefusal(`sed '/- etcd$/a\    - --auto-join=true' $manifest >changed.yaml; manifest=changed.yaml
		`+blocks[rollBack], "terminated (Error)")

	before := first.do("cat $manifest")
	migrate(second, rollBack, 1)
	migrate(first, rollBack, 0)
	must.Hold(first.do("cat $manifest") == strings.Replace(before, image("etcd"), realEtcd, 1), "more than the image has changed")
}

// editKubeadmConfig adds the guide's settings, as a reader does in an editor.
func editKubeadmConfig(settings string) {
	parse := func(text string) (whole, local map[string]any) {
		must.Do(yaml.Unmarshal([]byte(text), &whole))
		return whole, whole["etcd"].(map[string]any)["local"].(map[string]any)
	}
	config, local := parse(sh(`kubectl -n kube-system get configmap kubeadm-config -o 'jsonpath={.data.ClusterConfiguration}'`))
	_, added := parse(settings)
	maps.Copy(local, added)

	text := must.Get(json.Marshal(string(must.Get(yaml.Marshal(config)))))
	sh(`kubectl -n kube-system patch configmap kubeadm-config --patch "$1"`, fmt.Sprintf(`{"data": {"ClusterConfiguration": %s}}`, text))
}
