//go:build linux

package main

// Finds the places in a stored object that differ between objects.
// crates/tools/drystone-bench/src/pods/objects.rs describes the messages, scopes and forms.

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"drystone/load/internal/must"
)

const (
	perWorkload = iota
	perObject
	perNode
	perUpdate
)

const (
	hexadecimal = iota
	letters
	suffix
	digits
	octets
	varint
)

var identifier = regexp.MustCompile(`[0-9a-f]{64}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

type template struct {
	// text is the key and then the value.
	text      []byte
	keyLength int
	isMarked  []bool
	variables [][]byte
}

func newTemplate(key string, value []byte) *template {
	text := append([]byte(key), value...)
	return &template{text: text, keyLength: len(key), isMarked: make([]bool, len(text))}
}

func (t *template) markPod(p *pod, updated time.Time) {
	t.markNode()
	t.mark(perObject, octets, podIP[4:])
	t.mark(perObject, hexadecimal, p.Metadata.UID)
	t.mark(perUpdate, hexadecimal, p.ids[0])
	for _, id := range p.ids[1:] {
		t.mark(perObject, hexadecimal, id)
	}
	t.markIdentifiers(perWorkload)
	for _, volume := range p.Spec.Volumes {
		if random, isToken := strings.CutPrefix(volume.Name, "kube-api-access-"); isToken {
			t.mark(perObject, suffix, random)
		}
	}
	if p.workload.Kind == "StatefulSet" {
		t.mark(perObject, digits, strconv.Itoa(ordinal))
	} else {
		t.mark(perObject, suffix, strings.TrimPrefix(p.Metadata.Name, p.Metadata.GenerateName))
	}
	for _, label := range []string{"pod-template-hash", "controller-revision-hash"} {
		if hash := p.Metadata.Labels[label]; hash != "" {
			t.mark(perWorkload, suffix, strings.TrimPrefix(hash, p.workload.Name+"-"))
		}
	}
	t.mark(perWorkload, letters, p.workload.Name)
	t.mark(perWorkload, letters, p.workload.Namespace)
	t.markTimes(updated)
}

func (t *template) markLease(updated time.Time) {
	t.markNode()
	t.markIdentifiers(perObject)
	t.markTimes(updated)
	t.mark(perUpdate, varint, string(protowire.AppendVarint(nil, renewNanos)))
}

func (t *template) markNode() { t.mark(perNode, octets, nodeOctets, hostIP[3:]) }

// markIdentifiers marks the uids and checksums that are left.
func (t *template) markIdentifiers(scope uint64) {
	for _, place := range identifier.FindAllIndex(t.text, -1) {
		if !slices.Contains(t.isMarked[place[0]:place[1]], true) {
			t.mark(scope, hexadecimal, string(t.text[place[0]:place[1]]))
		}
	}
}

// markTimes marks the seconds of all times in the last hour.
func (t *template) markTimes(updated time.Time) {
	now := time.Now().Unix()
	for second := now - 3600; second <= now; second++ {
		text := protowire.AppendVarint(nil, uint64(second))
		if !bytes.Contains(t.text, text) {
			continue
		}
		if second < updated.Unix() {
			t.mark(perObject, varint, string(text))
		} else {
			t.mark(perUpdate, varint, string(text))
		}
	}
}

// mark makes one variable of all places that have one of these texts, which are of one length.
func (t *template) mark(scope, form uint64, texts ...string) {
	var places []byte
	length := len(texts[0])
	for at := 0; at+length <= len(t.text); at++ {
		marks := t.isMarked[at : at+length]
		if slices.Contains(texts, string(t.text[at:at+length])) && !slices.Contains(marks, true) {
			places = appendNumber(places, 4, uint64(at))
			for i := range marks {
				marks[i] = true
			}
		}
	}
	must.Hold(len(places) > 0, "%v is not in %v", texts, string(t.text[:t.keyLength]))
	variable := appendNumber(nil, 1, scope)
	variable = appendNumber(variable, 2, form)
	variable = appendNumber(variable, 3, uint64(length))
	t.variables = append(t.variables, append(variable, places...))
}

func (t *template) encode() []byte {
	message := appendBytes(nil, 1, t.text)
	message = appendNumber(message, 2, uint64(t.keyLength))
	for _, variable := range t.variables {
		message = appendBytes(message, 3, variable)
	}
	return message
}

func appendNumber(message []byte, field protowire.Number, number uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(message, field, protowire.VarintType), number)
}

func appendBytes(message []byte, field protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(message, field, protowire.BytesType), value)
}
