//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

type object map[string]any

func (o object) child(name string) object {
	child, _ := o[name].(map[string]any)
	return child
}

func (o object) meta(name string) string {
	text, _ := o.child("metadata")[name].(string)
	return text
}

// String is JSON with sorted fields, so it serves to compare objects.
func (o object) String() string { return string(must.Get(json.Marshal(o))) }

type resource struct {
	Name, Kind string
	Namespaced bool
	Verbs      []string
	root       string
}

func (r resource) path(namespace string) string {
	if r.Namespaced {
		return path.Join(r.root, "namespaces", namespace, r.Name)
	}
	return path.Join(r.root, r.Name)
}

// discover returns the stored resources by kind. They are those that can be watched.
func discover() map[string]resource {
	var apis struct {
		Groups []struct {
			Versions []struct{ GroupVersion string }
		}
	}
	must.Do(api.Call("GET", "/apis", "", &apis))
	roots := []string{"/api/v1"}
	for _, group := range apis.Groups {
		for _, version := range group.Versions {
			roots = append(roots, "/apis/"+version.GroupVersion)
		}
	}
	resources := map[string]resource{}
	// The first root wins. Event is in two groups, but stored once.
	for _, root := range slices.Backward(roots) {
		var list struct{ Resources []resource }
		process.Await(func() error { return api.Call("GET", root, "", &list) })
		for _, r := range list.Resources {
			if r.root = root; slices.Contains(r.Verbs, "watch") {
				resources[r.Kind] = r
			}
		}
	}
	return resources
}

func list(path string) []object {
	var list struct{ Items []object }
	must.Do(api.Call("GET", path, "", &list))
	return list.Items
}

func storedKeys(store *clientv3.Client) (keys []string, revision int64) {
	ctx, cancel := context.WithTimeout(context.Background(), process.Timeout)
	defer cancel()
	response := must.Get(store.Get(ctx, "/registry/", clientv3.WithPrefix(), clientv3.WithKeysOnly()))
	for _, kv := range response.Kvs {
		keys = append(keys, string(kv.Key))
	}
	return keys, response.Header.Revision
}

func errorUnless(holds bool, format string, args ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, args...)
}
