// Package podgen derives any number of pods from those that ../../pods has saved.
package podgen

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"drystone/load/internal/must"
)

// TemplatesPath is relative to the root of this module.
const TemplatesPath = "../../../crates/tools/drystone-bench/src/pods/objects.pb.gz"

const (
	Prefix   = "/registry/pods/"
	replicas = 50
	// So many workloads roll out at the same time.
	rollouts = 20
)

// Scopes and forms of a template's variables: see ../../pods/template.go.
const (
	perWorkload = 0
	varintForm  = 5
)

type field struct {
	number  protowire.Number
	varint  int
	content []byte
}

func fields(message []byte) (all []field) {
	for len(message) > 0 {
		number, kind, length := protowire.ConsumeField(message)
		must.Do(protowire.ParseError(length))
		f := field{number: number}
		if value := message[protowire.SizeTag(number):length]; kind == protowire.BytesType {
			f.content, _ = protowire.ConsumeBytes(value)
		} else {
			varint, _ := protowire.ConsumeVarint(value)
			f.varint = int(varint)
		}
		all, message = append(all, f), message[length:]
	}
	return all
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
func (t Template) fill(pod int) []byte {
	text := slices.Clone(t[0].content)
	for index, variable := range t[2:] {
		parts := fields(variable.content)
		scope, form, length, places := parts[0].varint, parts[1].varint, parts[2].varint, parts[3:]
		owner := pod
		if scope == perWorkload {
			owner = workloadOf(pod)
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
	return text[t[1].varint:]
}

func workloadOf(pod int) int { return pod/(replicas*rollouts)*rollouts + pod%rollouts }

func Key(pod int) string {
	workload := uint32(workloadOf(pod)) * 2654435761
	return fmt.Sprintf("%steam-%02d/app-%08x-%08x", Prefix, workload%97, workload, uint32(pod)*2654435761)
}

// Value returns a running pod, as Kubernetes stores it.
func Value(templates []Template, pod int) []byte {
	return templates[workloadOf(pod)%len(templates)].fill(pod)
}
