//go:build linux

package main

// The requests of a scheduler, a kubelet and a network plugin.

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"

	"drystone/load/internal/process"
)

const (
	nodeOctets = "143-187-152"
	nodeName   = "ip-10-" + nodeOctets + ".eu-west-1.compute.internal"
	hostIP     = "10.143.187.152"
	podIP      = "100.121.234.176"
	leases     = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
	// renewNanos is the part of a second in the time of a lease's renewal.
	renewNanos = 500_000_000
)

type pod struct {
	Metadata struct {
		Name, Namespace, UID, GenerateName string
		CreationTimestamp                  time.Time
		Labels                             map[string]string
	}
	Spec struct {
		InitContainers, Containers []container
		Volumes                    []struct{ Name string }
	}
	workload workload
	// ids are those of the containers and the sandbox. The first is of the container that restarts.
	ids []string
}

type container struct {
	Name, Image  string
	Resources    object
	VolumeMounts []object
}

func registerNode() {
	var node struct{ Metadata struct{ UID string } }
	send("POST", "/api/v1/nodes", object{"metadata": object{"name": nodeName}}, &node)
	owner := object{"apiVersion": "v1", "kind": "Node", "name": nodeName, "uid": node.Metadata.UID}
	send("POST", leases+"?fieldManager=kubelet", object{
		"metadata": object{"name": nodeName, "ownerReferences": []object{owner}},
		"spec":     object{"holderIdentity": nodeName, "leaseDurationSeconds": 40},
	}, nil)
}

func renewLease() {
	now := time.Unix(time.Now().Unix(), renewNanos).UTC().Format("2006-01-02T15:04:05.000000Z")
	send("PATCH", leases+"/"+nodeName+"?fieldManager=kubelet", object{"spec": object{"renewTime": now}}, nil)
}

// schedule waits for the workload's pod, binds it to the node, and gives it an address.
func schedule(w workload) *pod {
	var list struct{ Items []*pod }
	process.Await(func() error {
		err := api.Call("GET", "/api/v1/namespaces/"+w.Namespace+"/pods", "", &list)
		if err == nil && len(list.Items) == 0 {
			return errors.New(w.Name + " has no pod")
		}
		return err
	})
	p := list.Items[0]
	p.workload = w
	for range len(p.Spec.Containers) + len(p.Spec.InitContainers) + 1 {
		p.ids = append(p.ids, checksum())
	}
	send("POST", p.path()+"/binding", object{"metadata": object{"name": p.Metadata.Name}, "target": object{"name": nodeName}}, nil)
	send("PATCH", p.path()+"/status?fieldManager=calico", object{"metadata": object{"annotations": object{
		"cni.projectcalico.org/containerID": p.ids[len(p.ids)-1],
		"cni.projectcalico.org/podIP":       podIP + "/32",
		"cni.projectcalico.org/podIPs":      podIP + "/32",
	}}}, nil)
	return p
}

func (p *pod) path() string {
	return "/api/v1/namespaces/" + p.Metadata.Namespace + "/pods/" + p.Metadata.Name
}

// start reports that the pod runs. Its first container has just become ready, and the others long ago.
func (p *pod) start() {
	now := time.Now()
	created := p.Metadata.CreationTimestamp
	earlier := func(step int) time.Time { return created.Add(time.Duration(step-60) * time.Second) }
	var running, ended []object
	for i, c := range p.Spec.Containers {
		since := earlier(20 + i)
		if i == 0 {
			since = now
		}
		running = append(running, c.status(p.ids[i], object{"running": object{"startedAt": since}}))
	}
	for i, c := range p.Spec.InitContainers {
		id := p.ids[len(running)+i]
		ended = append(ended, c.status(id, object{"terminated": object{
			"exitCode": 0, "reason": "Completed", "containerID": "containerd://" + id,
			"startedAt": earlier(3 + 2*i), "finishedAt": earlier(4 + 2*i),
		}}))
	}
	condition := func(name string, since time.Time) object {
		return object{"type": name, "status": "True", "lastTransitionTime": since, "observedGeneration": 1}
	}
	send("PATCH", p.path()+"/status?fieldManager=kubelet", object{"status": object{
		"phase": "Running", "startTime": earlier(0), "observedGeneration": 1,
		"hostIP": hostIP, "hostIPs": []object{{"ip": hostIP}}, "podIP": podIP, "podIPs": []object{{"ip": podIP}},
		"containerStatuses": running, "initContainerStatuses": ended,
		"conditions": []object{
			condition("PodReadyToStartContainers", earlier(2)), condition("Initialized", earlier(15)),
			condition("Ready", now), condition("ContainersReady", now), condition("PodScheduled", earlier(0)),
		},
	}}, nil)
}

func (c container) status(id string, state object) object {
	for _, mount := range c.VolumeMounts {
		if mount["readOnly"] == true {
			mount["recursiveReadOnly"] = "Disabled"
		}
	}
	imageID := c.Image
	if !strings.Contains(imageID, "@") {
		repository, _, _ := strings.Cut(c.Image, ":")
		imageID = repository + "@sha256:" + fmt.Sprintf("%x", sha256.Sum256([]byte(c.Image)))
	}
	return object{
		"name": c.Name, "image": c.Image, "imageID": imageID, "containerID": "containerd://" + id,
		"state": state, "ready": true, "started": state["running"] != nil, "restartCount": 0,
		"resources": c.Resources, "allocatedResources": c.Resources["requests"], "volumeMounts": c.VolumeMounts,
		"user": object{"linux": object{"uid": 1000, "gid": 1000, "supplementalGroups": []int{1000}}},
	}
}
