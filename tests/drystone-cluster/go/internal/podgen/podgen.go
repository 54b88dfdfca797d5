// Package podgen derives the stages of a pod's life from the running pods that ../../pods has saved.
package podgen

import (
	"bytes"
	"compress/gzip"
	cryptorand "crypto/rand"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"drystone/load/internal/must"
)

type Stage int

const (
	Pending Stage = iota
	Scheduled
	Starting
	Running
	Ready
	Terminating
)

// WritesPerPod counts one write per stage, and the deletion.
const WritesPerPod = int(Terminating) + 2

// TemplatesPath is relative to the root of this module.
const TemplatesPath = "../../../crates/tools/drystone-bench/src/pods/objects.pb.gz"

const (
	Prefix   = "/registry/pods/"
	magic    = "k8s\x00"
	replicas = 50
	// So many workloads roll out at the same time.
	rollouts = 20
)

// Scopes and forms of a template's variables: see ../../pods/template.go.
const (
	perWorkload = 0
	perUpdate   = 3
	varintForm  = 5
)

// Field numbers in Kubernetes' messages.
const (
	unknownRaw              = 2
	podMetadata             = 1
	podSpec                 = 2
	podStatus               = 3
	metadataManagedFields   = 17
	specNodeName            = 10
	statusPhase             = 1
	statusContainerStatuses = 8
)

type field struct {
	number  protowire.Number
	varint  int
	content []byte
	encoded []byte
}

func fields(message []byte) (all []field) {
	for len(message) > 0 {
		number, kind, length := protowire.ConsumeField(message)
		must.Do(protowire.ParseError(length))
		f := field{number: number, encoded: message[:length]}
		if value := f.encoded[protowire.SizeTag(number):]; kind == protowire.BytesType {
			f.content, _ = protowire.ConsumeBytes(value)
		} else {
			varint, _ := protowire.ConsumeVarint(value)
			f.varint = int(varint)
		}
		all, message = append(all, f), message[length:]
	}
	return all
}

// without removes fields from the message at the end of a path of field numbers.
func without(message []byte, isRemoved func(field) bool, path ...protowire.Number) (out []byte) {
	for _, f := range fields(message) {
		if len(path) > 0 && f.number == path[0] {
			out = protowire.AppendTag(out, f.number, protowire.BytesType)
			out = protowire.AppendBytes(out, without(f.content, isRemoved, path[1:]...))
		} else if len(path) > 0 || !isRemoved(f) {
			out = append(out, f.encoded...)
		}
	}
	return out
}

// Template has the text, the length of the key in it, and then the variables.
type Template []field

func ReadTemplates(path string) (templates []Template) {
	unzipped := must.Get(gzip.NewReader(bytes.NewReader(must.Get(os.ReadFile(path)))))
	for _, f := range fields(must.Get(io.ReadAll(unzipped))) {
		if f.number == 1 {
			templates = append(templates, fields(f.content))
		}
	}
	return templates
}

// fill returns a running pod with its own names, IDs and times.
func (t Template) fill(pod int, s Stage) []byte {
	text := slices.Clone(t[0].content)
	for index, variable := range t[2:] {
		parts := fields(variable.content)
		scope, form, length, places := parts[0].varint, parts[1].varint, parts[2].varint, parts[3:]
		owner := pod
		switch scope {
		case perWorkload:
			owner = workloadOf(pod)
		case perUpdate:
			owner = pod*WritesPerPod + int(s)
		}

		for _, place := range places {
			random := rand.NewPCG(uint64(owner), uint64(index))
			for at := place.varint; at < place.varint+length; at++ {
				if form != varintForm {
					text[at] = "0123456789abcdef"[random.Uint64()%16]
				} else if at < place.varint+3 {
					text[at] = byte(random.Uint64()) | 0x80
				}
			}
		}
	}
	return text[t[1].varint+len(magic):]
}

func workloadOf(pod int) int { return pod/(replicas*rollouts)*rollouts + pod%rollouts }

func Key(pod int) string {
	workload := uint32(workloadOf(pod)) * 2654435761
	return fmt.Sprintf("%steam-%02d/app-%08x-%08x", Prefix, workload%97, workload, uint32(pod)*2654435761)
}

type Generator struct {
	Templates   []Template
	IsEncrypted bool
}

func (g Generator) Value(pod int, s Stage) []byte {
	object := g.Templates[workloadOf(pod)%len(g.Templates)].fill(pod, s)
	remove := func(part protowire.Number, isRemoved func(field) bool) {
		object = without(object, isRemoved, unknownRaw, part)
	}
	if s < Scheduled {
		remove(podSpec, func(f field) bool { return f.number == specNodeName })
	}
	if s < Starting {
		remove(podStatus, func(f field) bool { return f.number != statusPhase })
		remove(podMetadata, func(f field) bool {
			return f.number == metadataManagedFields && bytes.Contains(f.content, []byte(`"f:status"`))
		})
	} else if s < Running {
		remove(podStatus, func(f field) bool { return f.number == statusContainerStatuses })
	}

	if g.IsEncrypted {
		// To a store, ciphertext is random bytes.
		must.Get(cryptorand.Read(object))
		return append([]byte("k8s:enc:aesgcm:v1:key1:"), object...)
	}
	return append([]byte(magic), object...)
}
