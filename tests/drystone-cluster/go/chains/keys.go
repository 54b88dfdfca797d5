// Keys, and the algorithms that they sign with.

package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"drystone/load/internal/must"
)

type key struct {
	crypto.Signer
	// The first is the usual one.
	algorithms []algorithm
}

type algorithm struct {
	id      []byte
	options crypto.SignerOpts
}

func (k *key) sign(by algorithm, message []byte) []byte {
	if hash := by.options.HashFunc(); hash != 0 {
		state := hash.New()
		state.Write(message)
		message = state.Sum(nil)
	}
	return must.Get(k.Sign(rand.Reader, message, by.options))
}

var curves = map[string]struct {
	elliptic.Curve
	id     string
	scheme tls.SignatureScheme
}{
	"P-224": {elliptic.P224(), "1.3.132.0.33", 0},
	"P-256": {elliptic.P256(), "1.2.840.10045.3.1.7", tls.ECDSAWithP256AndSHA256},
	"P-384": {elliptic.P384(), "1.3.132.0.34", tls.ECDSAWithP384AndSHA384},
	"P-521": {elliptic.P521(), "1.3.132.0.35", tls.ECDSAWithP521AndSHA512},
}

var kinds = []string{"P-256", "P-384", "P-521", "Ed25519", "RSA-2048"}

// Making RSA keys is slow, so all trials share them.
var made = map[string]*key{}

// keyOf returns the key of this kind and number.
func keyOf(kind string, number int) *key {
	name := fmt.Sprint(kind, "/", number)
	if made[name] == nil {
		made[name] = newKey(kind)
	}
	return made[name]
}

func newKey(kind string) *key {
	if curve, ok := curves[kind]; ok {
		return &key{must.Get(ecdsa.GenerateKey(curve.Curve, rand.Reader)), []algorithm{
			{sequence(oid("1.2.840.10045.4.3.2")), crypto.SHA256},
			{sequence(oid("1.2.840.10045.4.3.3")), crypto.SHA384},
			{sequence(oid("1.2.840.10045.4.3.4")), crypto.SHA512},
			{sequence(oid("1.2.840.10045.4.3.4"), null), crypto.SHA512},
			{sequence(oid("1.2.840.10045.4.3.1")), crypto.SHA224},
			{sequence(oid("1.2.840.10045.4.1")), crypto.SHA1},
		}}
	}
	if kind == "Ed25519" {
		_, private, err := ed25519.GenerateKey(rand.Reader)
		must.Do(err)
		plain := algorithm{sequence(oid("1.3.101.112")), crypto.Hash(0)}
		withNull := algorithm{sequence(oid("1.3.101.112"), null), crypto.Hash(0)}
		return &key{private, []algorithm{plain, plain, plain, withNull}}
	}
	var size int
	must.Get(fmt.Sscanf(kind, "RSA-%d", &size))
	return &key{must.Get(rsa.GenerateKey(rand.Reader, size)), rsaAlgorithms()}
}

func rsaAlgorithms() (all []algorithm) {
	const pkcs1 = "1.2.840.113549.1.1."
	pss := func(hash crypto.Hash, id []byte, salt int) algorithm {
		mask := sequence(oid(pkcs1+"8"), id)
		parameters := sequence(der(0xa0, id), der(0xa1, mask), der(0xa2, integer(salt)))
		return algorithm{sequence(oid(pkcs1+"10"), parameters), &rsa.PSSOptions{SaltLength: salt, Hash: hash}}
	}
	for i, hash := range []crypto.Hash{crypto.SHA256, crypto.SHA384, crypto.SHA512} {
		id, hashID := oid(fmt.Sprint(pkcs1, 11+i)), oid(fmt.Sprint("2.16.840.1.101.3.4.2.", 1+i))
		all = append(all, algorithm{sequence(id, null), hash}, algorithm{sequence(id), hash},
			pss(hash, sequence(hashID, null), hash.Size()), pss(hash, sequence(hashID), hash.Size()),
			pss(hash, sequence(hashID, null), 20))
	}
	return append(all, algorithm{sequence(oid(pkcs1+"5"), null), crypto.SHA1})
}

// schemes are those that the key can sign a handshake with.
func (k *key) schemes(version uint16) []tls.SignatureScheme {
	switch private := k.Signer.(type) {
	case *rsa.PrivateKey:
		all := []tls.SignatureScheme{tls.PSSWithSHA256, tls.PSSWithSHA384, tls.PSSWithSHA512}
		if version == tls.VersionTLS12 {
			all = append(all, tls.PKCS1WithSHA256, tls.PKCS1WithSHA384, tls.PKCS1WithSHA512)
		}
		return all
	case *ecdsa.PrivateKey:
		if version == tls.VersionTLS12 {
			return []tls.SignatureScheme{tls.ECDSAWithP256AndSHA256, tls.ECDSAWithP384AndSHA384, tls.ECDSAWithP521AndSHA512}
		}
		return []tls.SignatureScheme{curves[private.Params().Name].scheme}
	}
	return []tls.SignatureScheme{tls.Ed25519}
}

// files are the ways in which the key is saved.
func (k *key) files() [][]byte {
	all := [][]byte{section("PRIVATE KEY", must.Get(x509.MarshalPKCS8PrivateKey(k.Signer)))}
	switch private := k.Signer.(type) {
	case *rsa.PrivateKey:
		all = append(all, section("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(private)))
	case *ecdsa.PrivateKey:
		curve, secret := oid(curves[private.Params().Name].id), der(4, must.Get(private.Bytes()))
		// The last two are without the public key.
		all = append(all,
			append(section("EC PARAMETERS", curve), section("EC PRIVATE KEY", must.Get(x509.MarshalECPrivateKey(private)))...),
			section("EC PRIVATE KEY", sequence(integer(1), secret, der(0xa0, curve))),
			section("PRIVATE KEY", sequence(integer(0), sequence(oid("1.2.840.10045.2.1"), curve),
				der(4, sequence(integer(1), secret)))))
	}
	return all
}
