// Variations of a certificate's dates, rights, extensions and policies.

package main

import (
	"bytes"
	"slices"
	"time"
)

func (t *trial) varyDates(c *certificate) {
	if !t.varies("dates", 50) {
		return
	}
	date := func(at time.Time, far ...[]byte) []byte {
		return pick(t, append(far,
			utcTime(at),
			utcTime(at.In(time.FixedZone("", pick(t, -5, 5)*3600))),
			text(23, at.Format("0601021504Z")),
			text(24, at.Format("20060102150405Z")),
		)...)
	}
	c.notBefore = date(hours(pick(t, -1, -1, -1, 1)), text(23, "500101000000Z"), text(24, "19000101000000Z"))
	c.notAfter = date(hours(pick(t, 1, 1, 1, -1)), text(23, "491231235959Z"), text(24, "99991231235959Z"))
	if t.chance(10) {
		c.notAfter = pick(t, text(23, "500101000000Z"), text(23, "490230000000Z"), text(23, "491301000000Z"),
			text(24, "20991231235959"), text(12, "491231235959Z"))
	}
}

// varyRights changes what the certificate may be used for.
func (t *trial) varyRights(c *certificate, height int) {
	if t.varies("rights", 35) {
		c.set(basicConstraints, t.chance(50), pick(t, sequence(), sequence(yes), sequence(der(1, []byte{0})),
			sequence(integer(1)), sequence(yes, integer(-1)), sequence(yes, integer(height)),
			sequence(yes, integer(max(height-1, 0))), sequence(yes, integer(max(height-2, 0)))))
	}
	if t.varies("rights", 5) {
		c.remove(basicConstraints)
	}
	if t.varies("rights", 25) {
		c.set(keyUsage, t.chance(50), der(3, pick(t, []byte{2, 4}, []byte{1, 0x86}, []byte{0, 0x86, 0},
			[]byte{7, 0x80}, []byte{7, 0, 0x80}, []byte{0})))
	}
	if t.varies("rights", 35) {
		server, client := oid("1.3.6.1.5.5.7.3.1"), oid("1.3.6.1.5.5.7.3.2")
		c.set(extendedKeyUsage, t.chance(50), sequence(some(t, 3, server, server, client, client,
			oid("2.5.29.37.0"), oid("1.3.6.1.5.5.7.3.3"), oid("1.3.6.1.4.1.311.10.3.3"), oid("1.2.3"))))
	}
	if t.varies("rights", 10) {
		c.version = pick(t, 1, 1, 2, 4)
		if t.chance(70) {
			c.extensions = nil
		}
	}
}

func (t *trial) varyExtensions(c *certificate) {
	uri := text(uriTag, "http://a.test/x")
	if t.varies("extensions", 50) {
		e := pick(t,
			extension{id: "1.2.3", value: null},
			extension{id: "2.5.29.18", value: sequence(uri)},
			extension{id: "2.5.29.31", value: sequence(sequence(der(0xa0, der(0xa0, uri))))},
			extension{id: "1.3.6.1.5.5.7.1.1", value: sequence(sequence(oid("1.3.6.1.5.5.7.48.1"), uri))},
			extension{id: "2.16.840.1.113730.1.1", value: der(3, []byte{6, 0xc0})},
			extension{id: subjectKeyID, value: text(4, pick(t, "1", "2"))},
			extension{id: authorityKeyID, value: sequence(text(0x80, pick(t, "1", "2")))},
			extension{id: certificatePolicies, value: sequence(sequence(oid("1.2.3.1"),
				sequence(sequence(oid("1.3.6.1.5.5.7.2.1"), text(22, "http://a.test/cps")))))},
			extension{id: policyConstraints, value: sequence(der(0x81, []byte{0}))},
			extension{id: policyMappings, value: sequence(sequence(oid("1.2.3.1"), oid("1.2.3.2")))},
			extension{id: inhibitAnyPolicy, value: integer(0)},
			extension{id: keyUsage, value: der(3, []byte{2, 0x84})},
			extension{id: extendedKeyUsage, value: sequence(oid("2.5.29.37.0"))},
			extension{id: nameConstraints, value: sequence(der(0xa0, sequence(text(dnsTag, "test"))))},
		)
		c.set(e.id, t.chance(50), e.value)
	}
	if len(c.extensions) > 0 && t.varies("extensions", 15) {
		e := pick(t, c.extensions...)
		if t.chance(25) {
			c.extensions = append(slices.Clone(c.extensions), e)
		} else {
			c.set(e.id, e.critical, pick(t, nil, yes, e.value[:max(len(e.value)-1, 0)], slices.Concat(e.value, null)))
		}
	}
	if t.varies("extensions", 10) {
		c.serial = der(2, pick(t, []byte{0}, []byte{0x80}, []byte{0, 1}, nil, bytes.Repeat([]byte{0x11}, 30)))
	}
	if t.varies("extensions", 2) {
		c.outerAlgorithm = pick(t, c.signer.algorithms...).id
	}
}

func (t *trial) varyPolicies(c *certificate) {
	if !t.varies("policies", 95) {
		return
	}
	ids := [][]byte{oid("2.5.29.32.0"), oid("1.2.3.1"), oid("1.2.3.2"), oid("1.2.3.3")}
	var asserted, mappings []byte
	for _, id := range ids {
		if t.chance(50) {
			asserted = append(asserted, sequence(id)...)
		}
	}
	if t.chance(1) {
		asserted = slices.Concat(asserted, asserted)
	}
	c.set(certificatePolicies, t.chance(50), sequence(asserted))
	for range pick(t, 0, 0, 1, 2) {
		among := ids[1:]
		if t.chance(5) {
			among = ids
		}
		mappings = append(mappings, sequence(pick(t, among...), pick(t, among...))...)
	}
	if mappings != nil {
		c.set(policyMappings, t.chance(50), sequence(mappings))
	}
	skip := func(tag byte, percent int) []byte {
		if !t.chance(percent) {
			return nil
		}
		return der(tag, []byte{pick[byte](t, 0, 0, 1, 2, 3)})
	}
	if limits := slices.Concat(skip(0x80, 60), skip(0x81, 30)); len(limits) > 0 {
		c.set(policyConstraints, t.chance(50), sequence(limits))
	}
	if limit := skip(2, 30); limit != nil {
		c.set(inhibitAnyPolicy, t.chance(50), limit)
	}
}
