// A trial: a valid chain, varied much in one respect (its focus) and a little in all others.

package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"slices"
)

type trial struct {
	report
	*rand.Rand
	version uint16
	sent    tls.Certificate

	// The leaf first, the root last.
	chain []*certificate
	// The certificates that are sent after the leaf, and those in the CA file.
	others, trusted []*certificate
	serials, keys   int
}

// The focus of chains that etcd accepts and Drystone refuses, as docs/operate/tls.md says.
const stricter = "stricter"

var focuses = []string{
	"keys", "keys", "subject", "dates", "rights", "extensions", "constraints", "constraints",
	"policies", "policies", "shape", "revocation", "hosts",
}

func pick[T any](t *trial, choices ...T) T { return choices[t.IntN(len(choices))] }

// some joins up to max picks.
func some(t *trial, max int, choices ...[]byte) (all []byte) {
	for range t.IntN(max + 1) {
		all = append(all, pick(t, choices...)...)
	}
	return all
}

func (t *trial) chance(percent int) bool { return t.IntN(100) < percent }

// varies is true with this chance if the trial has this focus, and seldom otherwise.
func (t *trial) varies(focus string, percent int) bool {
	if t.Focus == focus {
		return t.chance(percent)
	}
	return t.Focus != stricter && t.IntN(10000) < percent
}

// newKey differs from the keys before it in this trial.
func (t *trial) newKey() *key {
	t.keys++
	if t.varies("keys", 90) {
		return keyOf(pick(t, kinds...), t.keys)
	}
	return keyOf("P-256", t.keys)
}

func (t *trial) algorithmOf(signer *key) algorithm {
	if t.varies("keys", 70) {
		return pick(t, signer.algorithms...)
	}
	return signer.algorithms[0]
}

// issue makes a valid CA certificate; a self-signed one if by is nil.
func (t *trial) issue(subject []byte, own *key, by *certificate) *certificate {
	t.serials++
	c := &certificate{version: 3, serial: integer(0x7d + t.serials), subject: subject, key: own,
		notBefore: utcTime(hours(-24)), notAfter: utcTime(hours(24))}
	if by == nil {
		by = c
	}
	c.issuer, c.signer, c.algorithm = by.subject, by.key, t.algorithmOf(by.key)
	c.set(basicConstraints, true, sequence(yes))
	return c
}

func generate(seed uint64) *trial {
	t := &trial{Rand: rand.New(rand.NewPCG(seed, 0))}
	t.Seed, t.Focus = seed, pick(t, focuses...)
	if seed%50 == 49 {
		t.Focus = stricter
	}
	t.version = pick[uint16](t, tls.VersionTLS12, tls.VersionTLS13)
	if t.chance(35) {
		t.Host = "m.a.test"
	}
	t.makeChain()
	for height, c := range t.chain {
		t.varyDates(c)
		t.varyRights(c, height)
		t.varyExtensions(c)
		t.varyPolicies(c)
	}
	t.varyNames()
	t.varyShape()
	if t.Focus == stricter {
		t.weaken()
	}
	t.writeOwn()
	t.writeCRLs()
	t.encode()
	return t
}

func (t *trial) makeChain() {
	length := pick(t, 2, 2, 3, 3, 4)
	if t.varies("policies", 70) {
		length = pick(t, 3, 4, 5)
	}
	var by *certificate
	for height := length - 1; height >= 0; height-- {
		subject := named(fmt.Sprint("ca", height))
		if height == 0 {
			subject = named("alice")
		}
		if t.varies("subject", 90) && (height == 0 || t.chance(15)) {
			subject = t.oddSubject()
		} else if by != nil && (t.varies("policies", 15) || t.varies("rights", 10)) {
			subject = by.subject
		}
		by = t.issue(subject, t.newKey(), by)
		t.chain = slices.Insert(t.chain, 0, by)
	}
	t.chain[0].remove(basicConstraints)
	t.chain[0].set(subjectAltName, false, sequence(text(dnsTag, "m.a.test")))
	t.others, t.trusted = slices.Clone(t.chain[1:length-1]), slices.Clone(t.chain[length-1:])
}

// varyShape changes what is sent and what is trusted.
func (t *trial) varyShape() {
	for range 3 {
		if !t.varies("shape", 60) {
			continue
		}
		c, list := pick(t, t.chain...), pick(t, &t.others, &t.trusted)
		twin := *c
		switch t.IntN(9) {
		case 0:
			*list = append(*list, c)
		case 1:
			t.trusted = []*certificate{c}
		case 2:
			t.others = slices.DeleteFunc(t.others, func(other *certificate) bool { return other == c })
		case 3: // Another CA of the same name.
			*list = append(*list, t.issue(c.subject, t.newKey(), nil))
		case 4: // Renewed, and the expired one is still there.
			c.notAfter = utcTime(hours(-1))
			*list = append(*list, &twin)
		case 5: // Signed by another root too, which may be trusted.
			root := t.issue(named("other"), t.newKey(), nil)
			t.others = append(t.others, t.issue(c.subject, c.key, root))
			t.trusted = pick(t, t.trusted, []*certificate{root}, append(t.trusted, root))
		case 6: // Signed by one below it: a loop.
			t.others = append(t.others, t.issue(c.subject, c.key, pick(t, t.chain...)))
		case 7: // Forged.
			c.signer = t.newKey()
			c.algorithm = t.algorithmOf(c.signer)
		case 8: // One that no chain needs.
			extra := t.issue(t.oddSubject(), t.newKey(), nil)
			t.varyDates(extra)
			t.others = append(t.others, extra)
		}
	}
	for _, list := range [][]*certificate{t.others, t.trusted} {
		t.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	}
}

// weaken makes the chain one of those that only Drystone refuses.
func (t *trial) weaken() {
	leaf, ca := t.chain[0], t.chain[1]
	constrain := func(list byte, base, name []byte) {
		ca.set(nameConstraints, true, sequence(der(list, sequence(base))))
		leaf.set(subjectAltName, false, sequence(text(dnsTag, "m.a.test"), name))
	}
	switch t.Seed / 50 % 5 {
	case 0:
		leaf.key = keyOf("RSA-1024", 0)
	case 1, 2:
		root := t.issue(named("weak"), keyOf([]string{"P-224", "RSA-1024"}[t.Seed/50%5-1], 0), nil)
		leaf.issuer, leaf.signer, leaf.algorithm = root.subject, root.key, root.algorithm
		t.others, t.trusted = nil, []*certificate{root}
	case 3:
		constrain(0xa0, text(emailTag, "a.test"), text(emailTag, `"x y"@a.test`))
	case 4:
		constrain(0xa1, network("10.0.0.0/8"), address("::ffff:10.0.0.1"))
	}
}

// writeOwn writes the certificate and key of the verifying side.
func (t *trial) writeOwn() {
	own := t.newKey()
	write("own.crt", section("CERTIFICATE", t.issue(named("own"), own, nil).encode()))
	file := own.files()[0]
	if t.varies("keys", 100) {
		file = pick(t, own.files()...)
	}
	write("own.key", file)
}

// writeCRLs revokes certificates. etcd reads one list in DER, and Drystone gets the same serial
// numbers in several.
func (t *trial) writeCRLs() {
	// etcd does not apply lists to servers.
	if t.Host != "" || !t.varies("revocation", 100) {
		return
	}
	serials := [][]byte{integer(0), integer(1), integer(1 << 40), integer(0x7e00), integer(0x80 << 8)}
	for _, c := range slices.Concat(t.chain, t.others) {
		// Those that are not a positive number in DER are not in valid certificates.
		if _, err := x509.ParseCertificate(c.encode()); err == nil {
			serials = append(serials, c.serial)
		}
	}
	var whole [][]byte
	var file []byte
	inPEM := t.chance(70)
	for range 1 + t.IntN(3) {
		var part [][]byte
		for range t.IntN(3) {
			part = append(part, pick(t, serials...))
		}
		ca := pick(t, t.chain[1], t.issue(named("other"), t.newKey(), nil))
		list := ca.revoke(pick(t, ca.key.algorithms...), hours(pick(t, -24, 24)), part)
		if inPEM {
			list = section("X509 CRL", list)
		}
		whole, file = append(whole, part...), append(file, list...)
	}
	one := t.chain[1].revoke(t.chain[1].key.algorithms[0], hours(24), whole)
	if _, err := x509.ParseRevocationList(one); err != nil {
		// The CA's name is malformed.
		return
	}
	if t.chance(10) {
		one, file = one[:len(one)-40], file[:len(file)-40]
	}
	t.CRL = "parts.crl"
	write("whole.crl", one)
	write(t.CRL, file)
}

func (t *trial) encode() {
	// Signing twice would give two certificates.
	encoded := map[*certificate][]byte{}
	for _, c := range slices.Concat(t.chain, t.others, t.trusted) {
		encoded[c] = c.encode()
	}
	var file []byte
	for _, c := range t.trusted {
		// etcd does not start with a malformed CA. Drystone uses the others.
		if _, err := x509.ParseCertificate(encoded[c]); err == nil || len(t.trusted) == 1 {
			file = append(file, section("CERTIFICATE", encoded[c])...)
		}
	}
	write("ca.crt", file)
	for _, c := range slices.Concat(t.chain[:1], t.others) {
		t.sent.Certificate = append(t.sent.Certificate, encoded[c])
	}
	own := t.chain[0].key
	if t.varies("shape", 5) {
		own = t.newKey()
	}
	t.sent.PrivateKey = own.Signer
	if t.Focus != stricter {
		t.sent.SupportedSignatureAlgorithms = []tls.SignatureScheme{pick(t, own.schemes(t.version)...)}
	}
}
