//go:build linux

package main

import (
	"crypto/rand"
	_ "embed"
	"encoding/hex"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"

	"drystone/load/internal/must"
)

// ordinal is that of each StatefulSet's pod. It is long enough to be found in the stored bytes.
const ordinal = 7341

//go:embed workloads.yaml
var workloadsYAML []byte

type workload struct {
	Kind, Name, Namespace string
	Annotations, Spec     object
}

func readWorkloads() (workloads []workload) {
	var file struct{ Workloads []json.RawMessage }
	must.Do(yaml.Unmarshal(workloadsYAML, &file))
	for _, raw := range file.Workloads {
		var names, w workload
		must.Do(json.Unmarshal(raw, &names))
		text := strings.NewReplacer("$APP", names.Name, "$NS", names.Namespace).Replace(string(raw))
		text = regexp.MustCompile(`\$SUM`).ReplaceAllStringFunc(text, func(string) string { return checksum() })
		must.Do(json.Unmarshal([]byte(text), &w))
		workloads = append(workloads, w)
	}
	return workloads
}

func checksum() string {
	sum := make([]byte, 32)
	must.Get(rand.Read(sum))
	return hex.EncodeToString(sum)
}

func (w workload) create() {
	send("POST", "/api/v1/namespaces", object{"metadata": object{"name": w.Namespace}}, nil)
	metadata := object{"name": w.Name}
	send("POST", "/api/v1/namespaces/"+w.Namespace+"/serviceaccounts", object{"metadata": metadata}, nil)

	volumes := map[string]any{}
	for _, list := range []string{"initContainers", "containers"} {
		containers, _ := w.Spec[list].([]any)
		for _, container := range containers {
			expand(container.(object), volumes)
		}
	}
	var sorted []any
	for _, name := range slices.Sorted(maps.Keys(volumes)) {
		sorted = append(sorted, volumes[name])
	}
	w.Spec["volumes"] = sorted
	w.Spec["serviceAccountName"] = w.Name
	labels := object{
		"app.kubernetes.io/name": w.Name, "app.kubernetes.io/instance": w.Name + "-prod",
		"app.kubernetes.io/part-of": w.Namespace, "app.kubernetes.io/managed-by": "Helm",
	}
	template := object{"metadata": object{"labels": labels, "annotations": w.Annotations}, "spec": w.Spec}
	spec := object{"template": template, "selector": object{"matchLabels": labels}}
	group := "apps"
	switch w.Kind {
	case "Job":
		group = "batch"
		w.Spec["restartPolicy"] = "OnFailure"
		delete(spec, "selector")
	case "StatefulSet":
		spec["serviceName"] = w.Name
		spec["ordinals"] = object{"start": ordinal}
	}
	path := "/apis/" + group + "/v1/namespaces/" + w.Namespace + "/" + strings.ToLower(w.Kind) + "s"
	send("POST", path+"?fieldValidation=Strict", object{"metadata": metadata, "spec": spec}, nil)
}

// expand replaces the abbreviations in a container, and adds the volumes that it mounts.
func expand(container object, volumes map[string]any) {
	take := func(field string) []string {
		text, _ := container[field].(string)
		delete(container, field)
		return strings.Fields(text)
	}
	pairs := func(field string, convert func(name, value string) object) (list []object) {
		for _, pair := range take(field) {
			name, value, _ := strings.Cut(pair, "=")
			list = append(list, convert(name, value))
		}
		return list
	}
	container["env"] = pairs("env", variableOf)
	container["ports"] = pairs("ports", func(name, port string) object {
		return object{"name": name, "containerPort": must.Get(strconv.Atoi(port))}
	})
	container["volumeMounts"] = pairs("mounts", func(path, source string) object {
		kind, name, _ := strings.Cut(source, ":")
		volumes[name] = volumeOf(kind, name, path)
		return object{"name": name, "mountPath": path, "readOnly": kind == "secret" || kind == "token"}
	})
	if size := take("size"); len(size) > 0 {
		container["resources"] = object{
			"requests": object{"cpu": size[0], "memory": size[1]},
			"limits":   object{"cpu": size[2], "memory": size[3]},
		}
	}
	if words := take("probes"); len(words) > 0 {
		container["startupProbe"] = probeOf(words, 60)
		container["readinessProbe"] = probeOf(words, 3)
		container["livenessProbe"] = probeOf(words, 6)
	}
}

func variableOf(name, value string) object {
	from := func(field string, source object) object {
		return object{"name": name, "valueFrom": object{field: source}}
	}
	switch kind, rest, _ := strings.Cut(value, ":"); kind {
	case "field":
		return from("fieldRef", object{"fieldPath": rest})
	case "limit":
		return from("resourceFieldRef", object{"resource": "limits." + rest})
	case "secret":
		secret, key, _ := strings.Cut(rest, "/")
		return from("secretKeyRef", object{"name": secret, "key": key})
	}
	return object{"name": name, "value": value}
}

func volumeOf(kind, name, path string) object {
	token := object{"serviceAccountToken": object{"audience": name, "expirationSeconds": 43200, "path": "token"}}
	volume, isKnown := map[string]object{
		"config": {"configMap": object{"name": name}},
		"secret": {"secret": object{"secretName": name}},
		"empty":  {"emptyDir": object{}},
		"host":   {"hostPath": object{"path": strings.TrimPrefix(path, "/host/")}},
		"claim":  {"persistentVolumeClaim": object{"claimName": name}},
		"token":  {"projected": object{"sources": []object{token}}},
	}[kind]
	must.Hold(isKnown, "unknown kind of volume: %v", kind)
	volume["name"] = name
	return volume
}

func probeOf(words []string, failures int) object {
	probe := object{"failureThreshold": failures, "timeoutSeconds": 5}
	portText, path, hasPath := strings.Cut(words[0], "/")
	switch port, err := strconv.Atoi(portText); {
	case err != nil:
		probe["exec"] = object{"command": words}
	case hasPath:
		probe["httpGet"] = object{"port": port, "path": "/" + path}
	default:
		probe["tcpSocket"] = object{"port": port}
	}
	return probe
}
