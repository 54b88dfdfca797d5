//go:build linux

// A replacement for scheduler, kubelet and DNS. Each pod has its own address and read-only root
// directory, with this machine's /usr as the image.

package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"drystone/load/internal/must"
)

type pod struct {
	Metadata struct {
		Name, UID, DeletionTimestamp string
	}
	Spec struct {
		Subdomain, RestartPolicy   string
		InitContainers, Containers []container
		Volumes                    []struct {
			Name                  string
			ConfigMap             struct{ Name string }
			Secret                struct{ SecretName string }
			PersistentVolumeClaim struct{ ClaimName string }
		}
	}
	address string
	isReady atomic.Bool
	stop    context.CancelFunc
}

type container struct {
	Command, Args  []string
	VolumeMounts   []struct{ Name, MountPath string }
	ReadinessProbe struct{ HTTPGet struct{ Path string } }
	EnvFrom        []struct{ ConfigMapRef struct{ Name string } }
	Env            []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef                      *struct{}
			ConfigMapKeyRef, SecretKeyRef struct{ Name, Key string }
		}
	}
}

var (
	running     sync.Map // Pods by name.
	unscheduled sync.Map // Names of pods that must not start.
	useIPv6     atomic.Bool
)

func runNode() {
	started := map[string]*pod{}
	hosts := must.Get(os.OpenFile("hosts", os.O_WRONLY, 0))
	for range time.Tick(300 * time.Millisecond) {
		var list struct{ Items []*pod }
		must.Hold(api("GET", "pods", "", &list), "cannot list pods")
		names := ""
		for _, listed := range list.Items {
			meta := listed.Metadata
			p := started[meta.UID]
			if p == nil {
				binding := fmt.Sprintf(`{"metadata":{"name":%q},"target":{"name":"node"}}`, meta.Name)
				if _, skip := unscheduled.Load(meta.Name); !skip && api("POST", "bindings", binding, nil) {
					started[meta.UID] = listed
					listed.start(len(started) + 1)
				}
				continue
			}
			const line = "%s %s.default.svc.cluster.local\n"
			names += fmt.Sprintf(line, p.address, meta.Name+"."+p.Spec.Subdomain)
			if meta.DeletionTimestamp != "" {
				p.stop()
			} else if p.isReady.Load() {
				names += fmt.Sprintf(line, p.address, strings.TrimSuffix(p.Spec.Subdomain, "-peers"))
			}
		}
		// The length is fixed, so that readers never see a truncated file.
		must.Get(hosts.WriteAt(fmt.Appendf(nil, "%-4000s\n", names), 0))
	}
}

func (p *pod) start(number int) {
	prefix := "/16"
	p.address = fmt.Sprintf("10.21.%d.%d", number/256, number%256)
	if useIPv6.Load() {
		p.address, prefix = fmt.Sprint("fd21::", number), "/64 nodad"
	}
	sh(`ip netns add $1
		ip link add name pod$2 master pods up type veth peer name eth0 netns $1
		ip -n $1 address add $3 dev eth0; ip -n $1 link set eth0 up; ip -n $1 link set lo up
		mkdir -p pods/$1/root/{usr,dev,proc,etc,opt}; cd pods/$1/root
		ln -s usr/{bin,lib,lib64} .; ln ~/hosts etc; ln ~/bin/* opt
		echo 'hosts: files' > etc/nsswitch.conf; echo 'multi on' > etc/host.conf`,
		p.Metadata.UID, fmt.Sprint(number), p.address+prefix)
	ctx, stop := context.WithCancel(context.Background())
	p.stop = stop
	go func() {
		p.createVolumes()
		running.Store(p.Metadata.Name, p)
		phase := p.run(ctx)
		running.Delete(p.Metadata.Name)
		p.setStatus(phase, false)
		<-ctx.Done()
		options := fmt.Sprintf(`{"gracePeriodSeconds":0,"preconditions":{"uid":%q}}`, p.Metadata.UID)
		api("DELETE", "pods/"+p.Metadata.Name, options, nil)
	}()
}

func (p *pod) createVolumes() {
	for _, volume := range p.Spec.Volumes {
		dir := "pods/" + p.Metadata.UID + "/" + volume.Name
		if claim := volume.PersistentVolumeClaim.ClaimName; claim != "" {
			sh(`mkdir -p -m 777 volumes/$1; ln -s ~/volumes/$1 $2`, claim, dir)
			api("PATCH", "persistentvolumeclaims/"+claim+"/status", `{"status":{"phase":"Bound"}}`, nil)
		} else {
			sh(`mkdir -m 777 $1`, dir)
		}
		if secret := volume.Secret.SecretName; secret != "" {
			await(secret, func() bool { return len(data("", secret)) > 0 })
		}
		for name, text := range data(volume.ConfigMap.Name, volume.Secret.SecretName) {
			must.Do(os.WriteFile(dir+"/"+name, []byte(text), 0o644))
		}
	}
}

// data returns the content of a ConfigMap or of a Secret.
func data(configMap, secret string) map[string]string {
	plain := struct{ Data map[string]string }{map[string]string{}}
	var encoded struct{ Data map[string][]byte }
	if configMap != "" {
		api("GET", "configmaps/"+configMap, "", &plain)
	} else if secret != "" {
		api("GET", "secrets/"+secret, "", &encoded)
	}
	for key, value := range encoded.Data {
		plain.Data[key] = string(value)
	}
	return plain.Data
}

// run runs the containers, and returns the pod's last phase.
func (p *pod) run(ctx context.Context) string {
	logs := must.Get(os.OpenFile(p.Metadata.Name+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644))
	defer logs.Close()
	succeeds := func(c container) bool {
		cmd := p.command(ctx, c, append(c.Command, c.Args...))
		cmd.Stdout, cmd.Stderr = logs, logs
		return cmd.Run() == nil
	}
	for _, c := range p.Spec.InitContainers {
		for !succeeds(c) && ctx.Err() == nil {
			time.Sleep(time.Second)
		}
	}
	if p.Spec.RestartPolicy == "Always" {
		go p.probe(ctx)
		for ; ctx.Err() == nil; time.Sleep(time.Second) {
			succeeds(p.Spec.Containers[0])
		}
	} else if !succeeds(p.Spec.Containers[0]) {
		return "Failed"
	}
	return "Succeeded"
}

func (p *pod) command(ctx context.Context, c container, args []string) *exec.Cmd {
	script := "for dir in usr dev proc; do mount --rbind /$dir root/$dir; done\n"
	for _, m := range c.VolumeMounts {
		script += fmt.Sprintf("mount --mkdir --bind %s root%s\n", m.Name, m.MountPath)
	}
	script += `exec chroot --userspec=65532:65532 root "$@"`
	cmd := exec.CommandContext(ctx, "ip", "netns", "exec", p.Metadata.UID, "sh", "-ec", script, "sh")
	cmd.Dir, cmd.Env = "pods/"+p.Metadata.UID, []string{"PATH=/opt:/usr/bin:/usr/sbin"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 30 * time.Second
	for _, source := range c.EnvFrom {
		for name, value := range data(source.ConfigMapRef.Name, "") {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
	}
	references := []string{"$$", "$"}
	for _, env := range c.Env {
		configMap, secret := env.ValueFrom.ConfigMapKeyRef, env.ValueFrom.SecretKeyRef
		value := strings.NewReplacer(references...).Replace(env.Value)
		value = cmp.Or(value, data(configMap.Name, secret.Name)[configMap.Key+secret.Key])
		if env.ValueFrom.FieldRef != nil {
			value = p.Metadata.Name
		}
		if value != "" {
			cmd.Env = append(cmd.Env, env.Name+"="+value)
			references = append(references, "$("+env.Name+")", value)
		}
	}
	for _, arg := range args {
		cmd.Args = append(cmd.Args, strings.NewReplacer(references...).Replace(arg))
	}
	return cmd
}

func (p *pod) probe(ctx context.Context) {
	client := http.Client{Timeout: 30 * time.Second}
	url := "http://" + net.JoinHostPort(p.address, "2381") + p.Spec.Containers[0].ReadinessProbe.HTTPGet.Path
	for ; ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
		response, err := client.Get(url)
		isReady := err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
		if p.isReady.Swap(isReady) != isReady {
			p.setStatus("Running", isReady)
		}
	}
}

func (p *pod) setStatus(phase string, isReady bool) {
	const patch = `{"metadata":{"uid":%q},"status":{"phase":%q,
		"conditions":[{"type":"Ready","status":%q,"lastTransitionTime":%q}]}}`
	ready, now := map[bool]string{true: "True", false: "False"}[isReady], time.Now().Format(time.RFC3339)
	api("PATCH", "pods/"+p.Metadata.Name+"/status", fmt.Sprintf(patch, p.Metadata.UID, phase, ready, now), nil)
}

// execIn is `kubectl exec` with a shell.
func execIn(name, script string) (string, error) {
	return execInContainer(name, script, func(p *pod) container { return p.Spec.Containers[0] })
}

func execInPrepare(name, script string) (string, error) {
	return execInContainer(name, script, func(p *pod) container { return p.Spec.InitContainers[0] })
}

func execInContainer(name, script string, choose func(*pod) container) (string, error) {
	found, ok := running.Load(name)
	if !ok {
		return "", fmt.Errorf("%s does not run", name)
	}
	p := found.(*pod)
	return output(p.command(context.Background(), choose(p), []string{"bash", "-ec", script}))
}
