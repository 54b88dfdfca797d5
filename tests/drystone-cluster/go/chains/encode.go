// Certificates and CRLs in DER, field by field: crypto/x509 would refuse to write the odd ones.

package main

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"slices"
	"strconv"
	"strings"
	"time"

	"drystone/load/internal/must"
)

// der is an element with this first byte.
func der(tag byte, parts ...[]byte) []byte {
	return must.Get(asn1.Marshal(asn1.RawValue{
		Class: int(tag >> 6), IsCompound: tag&0x20 != 0, Tag: int(tag & 0x1f), Bytes: slices.Concat(parts...),
	}))
}

func sequence(parts ...[]byte) []byte   { return der(0x30, parts...) }
func text(tag byte, text string) []byte { return der(tag, []byte(text)) }
func integer(value int) []byte          { return must.Get(asn1.Marshal(value)) }
func bits(content []byte) []byte        { return der(3, []byte{0}, content) }

var null, yes = der(5), der(1, []byte{0xff})

func oid(dotted string) []byte {
	var id asn1.ObjectIdentifier
	for arc := range strings.SplitSeq(dotted, ".") {
		id = append(id, must.Get(strconv.Atoi(arc)))
	}
	return must.Get(asn1.Marshal(id))
}

func section(label string, content []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: label, Bytes: content})
}

// hours is the time so many hours from now.
func hours(count int) time.Time { return time.Now().UTC().Add(time.Duration(count) * time.Hour) }

func utcTime(at time.Time) []byte { return text(23, at.Format("060102150405Z0700")) }

func attribute(id string, value []byte) []byte { return sequence(oid(id), value) }

const commonName = "2.5.4.3"

func named(name string) []byte { return sequence(der(0x31, attribute(commonName, text(12, name)))) }

const (
	subjectKeyID        = "2.5.29.14"
	keyUsage            = "2.5.29.15"
	subjectAltName      = "2.5.29.17"
	basicConstraints    = "2.5.29.19"
	nameConstraints     = "2.5.29.30"
	certificatePolicies = "2.5.29.32"
	policyMappings      = "2.5.29.33"
	authorityKeyID      = "2.5.29.35"
	policyConstraints   = "2.5.29.36"
	extendedKeyUsage    = "2.5.29.37"
	inhibitAnyPolicy    = "2.5.29.54"
)

// The tags of names in subjectAltName and nameConstraints.
const (
	emailTag   = 0x81
	dnsTag     = 0x82
	uriTag     = 0x86
	addressTag = 0x87
)

type extension struct {
	id       string
	critical bool
	value    []byte
}

// certificate holds fields in DER, except where the type says otherwise.
type certificate struct {
	version             int
	serial              []byte
	issuer, subject     []byte
	notBefore, notAfter []byte
	key                 *key
	extensions          []extension

	signer    *key
	algorithm algorithm
	// Another algorithm outside of the signed part, or nil.
	outerAlgorithm []byte
}

func (c *certificate) remove(id string) {
	c.extensions = slices.DeleteFunc(slices.Clone(c.extensions), func(e extension) bool { return e.id == id })
}

func (c *certificate) set(id string, critical bool, value []byte) {
	c.remove(id)
	c.extensions = append(c.extensions, extension{id, critical, value})
}

func (c *certificate) encode() []byte {
	var version, extensions []byte
	if c.version > 1 {
		version = der(0xa0, integer(c.version-1))
	}
	for _, e := range c.extensions {
		var critical []byte
		if e.critical {
			critical = yes
		}
		extensions = append(extensions, sequence(oid(e.id), critical, der(4, e.value))...)
	}
	if extensions != nil {
		extensions = der(0xa3, sequence(extensions))
	}
	signed := sequence(version, c.serial, c.algorithm.id, c.issuer, sequence(c.notBefore, c.notAfter),
		c.subject, must.Get(x509.MarshalPKIXPublicKey(c.key.Public())), extensions)
	outer := c.outerAlgorithm
	if outer == nil {
		outer = c.algorithm.id
	}
	return sequence(signed, outer, bits(c.signer.sign(c.algorithm, signed)))
}

// revoke makes a CRL of this CA.
func (c *certificate) revoke(by algorithm, nextUpdate time.Time, serials [][]byte) []byte {
	var entries []byte
	for _, serial := range serials {
		entries = append(entries, sequence(serial, utcTime(hours(-48)))...)
	}
	if entries != nil {
		entries = sequence(entries)
	}
	signed := sequence(integer(1), by.id, c.subject, utcTime(hours(-48)), utcTime(nextUpdate), entries)
	return sequence(signed, by.id, bits(c.key.sign(by, signed)))
}
