package mixed

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	crand "crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"time"

	"drystone/load/internal/must"
)

const password = "secret"

// users have certificates, as root and stranger do.
var users = []string{"u0", "u1", "u2", "u3"}

// secure makes clients and peers use certificates. tokens is "simple" or "jwt".
func (c *cluster) secure(tokens string) *cluster {
	write := func(name, kind string, der []byte) {
		must.Do(os.WriteFile(c.Dir+"/"+name+".pem", pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
	}
	key, caKey := must.Get(ecdsa.GenerateKey(elliptic.P256(), crand.Reader)), must.Get(ecdsa.GenerateKey(elliptic.P256(), crand.Reader))
	write("key", "PRIVATE KEY", must.Get(x509.MarshalPKCS8PrivateKey(key)))
	template := func(name string) *x509.Certificate {
		return &x509.Certificate{
			Subject: pkix.Name{CommonName: name}, IPAddresses: []net.IP{{127, 0, 0, 1}},
			NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
			IsCA: name == "ca", BasicConstraintsValid: true,
		}
	}
	ca := template("ca")
	write("ca", "CERTIFICATE", must.Get(x509.CreateCertificate(crand.Reader, ca, ca, caKey.Public(), caKey)))
	for _, name := range append([]string{"member", "root", "stranger"}, users...) {
		write(name, "CERTIFICATE", must.Get(x509.CreateCertificate(crand.Reader, template(name), ca, key.Public(), caKey)))
	}
	for _, side := range []string{"--", "--peer-"} {
		c.flags = append(c.flags, side+"client-cert-auth", side+"trusted-ca-file="+c.Dir+"/ca.pem",
			side+"cert-file="+c.Dir+"/member.pem", side+"key-file="+c.Dir+"/key.pem")
	}
	if tokens == "jwt" {
		tokens += ",sign-method=HS256,ttl=1h,priv-key=" + c.Dir + "/key.pem"
	}
	c.flags = append(c.flags, "--auth-token="+tokens)
	c.IsSecure = true
	return c
}

func (c *cluster) tls(name string) *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must.Get(os.ReadFile(c.Dir + "/ca.pem")))
	pair := must.Get(tls.LoadX509KeyPair(c.Dir+"/"+name+".pem", c.Dir+"/key.pem"))
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}
}
