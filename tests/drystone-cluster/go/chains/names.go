// Variations of subjects, alternative names and name constraints.

package main

import (
	"net"
	"net/netip"
	"slices"
)

func address(text string) []byte { return der(addressTag, netip.MustParseAddr(text).AsSlice()) }

func network(text string) []byte {
	prefix := netip.MustParsePrefix(text)
	return der(addressTag, prefix.Addr().AsSlice(), net.CIDRMask(prefix.Bits(), prefix.Addr().BitLen()))
}

func texts(tag byte, all ...string) (names [][]byte) {
	for _, one := range all {
		names = append(names, text(tag, one))
	}
	return names
}

// oddSubject has any number of common names, among other attributes, in all kinds of strings.
func (t *trial) oddSubject() []byte {
	valid := slices.Concat(
		texts(12, "root", "alice", "app_1", "jürg", "", "root\x00x", " root"),
		texts(19, "root", "*.a&b"),
		texts(20, "app_1", "j\xfcrg", "j\xc3\xbcrg"),
		texts(22, "alice", "a@b"),
		texts(18, "4 2"),
		texts(30, "\x00a\x00_\x04\x16", "\x00r\x00o\x00o\x00t\x00\x00", "\xfe\xff\x00a", ""),
	)
	invalid := slices.Concat(
		texts(12, "\xff", "\xed\xa0\x80"), texts(19, "app_1", "ü"), texts(22, "ü"), texts(18, "a"),
		texts(30, "a", "\xd8\x3d\xdd\xdd", "\xff\xfe", "\xfd\xd0"),
		texts(28, "\x00\x00\x00a"), texts(26, "a"), texts(27, "a"), texts(4, "a"), texts(0x8c, "a"),
		[][]byte{nil, {12, 9, 'a'}, der(0x2c, text(12, "a"))},
	)
	var sets []byte
	for range t.IntN(4) {
		var attributes []byte
		for range pick(t, 1, 1, 2) {
			value := pick(t, valid...)
			if t.chance(12) {
				value = pick(t, invalid...)
			}
			attributes = append(attributes, attribute(pick(t, commonName, commonName, "2.5.4.10"), value)...)
		}
		sets = append(sets, der(0x31, attributes)...)
	}
	return sequence(sets)
}

// A kind of name, as it is in certificates and in constraints.
type nameKind struct{ names, oddNames, bases, oddBases [][]byte }

var nameKinds = []nameKind{{
	texts(dnsTag, "a.test", "M.A.test", "x.m.a.test", "*.a.test", "*.test", "ma.test", "b.test", "a-a.test"),
	texts(dnsTag, "", ".a.test", "a.test.", "a..test", "a b.test", "ü.test", "*", "*x.a.test"),
	texts(dnsTag, "a.test", "A.TEST", ".a.test", "m.a.test", "x.a.test", "test", ".test", "b.test", ""),
	texts(dnsTag, ".", "a.test.", "..test", "a b", "ü.test", "*.a.test"),
}, {
	texts(uriTag, "spiffe://a.test/x", "spiffe://M.a.test", "https://b.test:1/a.test", "https://a.test@b.test",
		"https://b.test@a.test:/?@b.test", "spiffe://ma.test#a.test", "//a.test/%20"),
	texts(uriTag, "urn:uuid:1", "a.test", "", "https://10.0.0.1/", "https://[::1]:1/", "https://a.test./",
		"https://a.test:x", "https://a b/", "https://a.test/%", "://a.test", "https:///x", "https://a.test/ü",
		"https://a.test\\@b.test/", "https://*.a.test", "https://%61.test", "https://a.test/\n"),
	texts(uriTag, "a.test", ".A.test", "m.a.test", "b.test", "test", ""),
	texts(uriTag, "10.0.0.1", "::1", "a.test.", "spiffe://a.test"),
}, {
	texts(emailTag, "x@a.test", "X@a.test", "x@A.test", "x.y+z@m.a.test", "x@b.test", "x@ma.test"),
	texts(emailTag, "", "a.test", "@a.test", "x@", "x..y@a.test", ".x@a.test", "x y@a.test", "x@b.test@a.test",
		"x@a.test.", "x@*.a.test", "ü@a.test"),
	texts(emailTag, "a.test", ".a.test", "m.a.test", "x@a.test", "X@A.test", "b.test", ""),
	texts(emailTag, "@a.test", "x@.a.test", "x y@a.test", "a..test"),
}, {
	[][]byte{address("10.0.0.1"), address("10.1.0.1"), address("192.0.2.1"), address("::1"), address("2001:db8::1")},
	texts(addressTag, "", "12345"),
	[][]byte{network("10.0.0.0/8"), network("10.0.0.0/16"), network("10.0.0.1/32"), network("0.0.0.0/0"),
		network("192.0.0.0/22"), network("::/0"), network("2001:db8::/33")},
	texts(addressTag, "", "1234", "\x0a\x00\x00\x00\xff\x00\xff\x00", "123456789"),
}}

// Kinds of names that Go does not read.
var unreadNames = [][]byte{
	der(0xa4, named("alice")),
	der(0xa0, oid("1.3.6.1.4.1.311.20.2.3"), der(0xa0, text(12, "x@a.test"))),
	der(0x88, []byte{42, 3}),
}

func (t *trial) varyNames() {
	kinds := []nameKind{pick(t, nameKinds...), pick(t, nameKinds...)}
	draw := func(usual, odd [][]byte) []byte {
		if t.chance(15) {
			return pick(t, pick(t, odd, odd, unreadNames)...)
		}
		return pick(t, usual...)
	}
	subtrees := func(tag byte) (all []byte) {
		for range pick(t, 0, 1, 1, 2, 3) {
			kind := pick(t, kinds...)
			all = append(all, sequence(draw(kind.bases, kind.oddBases))...)
		}
		if all == nil {
			return nil
		}
		return der(tag, all)
	}
	constrained := false
	for height, c := range t.chain {
		if t.varies("constraints", 100) && (height == 0 || t.chance(15)) {
			var names []byte
			if t.Host != "" && height == 0 {
				names = text(dnsTag, t.Host)
			}
			for range pick(t, 0, 1, 1, 1, 2) {
				kind := pick(t, kinds...)
				names = append(names, draw(kind.names, kind.oddNames)...)
			}
			c.set(subjectAltName, t.chance(20), sequence(names))
		}
		if t.varies("constraints", 100) && (height == 1 || t.chance(15)) {
			lists := pick(t, subtrees(0xa0), subtrees(0xa1), slices.Concat(subtrees(0xa0), subtrees(0xa1)))
			c.set(nameConstraints, t.chance(60), sequence(lists))
			constrained = true
		}
	}
	if !constrained && t.varies("hosts", 100) {
		t.varyHosts()
	}
	if t.AllowedHostnames == nil && t.varies("subject", 20) {
		t.AllowedCNs = []string{"root", "alice", "app_1", "jürg"}
	}
}

// varyHosts changes the leaf's names, and the host that they are compared with.
func (t *trial) varyHosts() {
	names := slices.Concat(
		texts(dnsTag, "m.a.test", "M.A.TEST", "*.a.test", "*.a.test", "m.a.test.", "*.*.test", "m*.a.test", "*",
			"*.test", "m_1.a.test", "10.0.0.1", "a b", ""),
		[][]byte{address("10.0.0.1"), address("::ffff:10.0.0.1"), address("::1"), text(uriTag, "https://m.a.test")},
	)
	t.chain[0].set(subjectAltName, false, sequence(some(t, 6, names...)))
	hosts := []string{"m.a.test", "M.a.Test", "m.a.test.", "a.test", "x.m.a.test", "m_1.a.test", "10.0.0.1", "::1"}
	if t.Host != "" {
		t.Host = pick(t, hosts...)
	} else {
		hosts = append(hosts, "[::1]", "::ffff:10.0.0.1", "*.a.test", "-m.a.test", "a b", "*", ".")
		t.AllowedHostnames = []string{pick(t, hosts...), pick(t, hosts...)}
	}
}
