//go:build linux

package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
	"drystone/load/internal/process"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// serverFlags suit both Drystone and etcd.
var serverFlags = []string{
	"--cert-file=server.crt", "--key-file=server.key", "--trusted-ca-file=ca.crt", "--client-cert-auth",
	"--peer-cert-file=server.crt", "--peer-key-file=server.key", "--peer-trusted-ca-file=ca.crt",
	"--watch-progress-notify-interval=5s",
}

// cluster has mutual TLS and authentication.
type cluster struct{ *harness.Cluster }

func found(dir string, size int, extraFlags ...string) cluster {
	must.Do(os.Mkdir(dir, 0o700))
	flags := slices.Concat(serverFlags, []string{"--quota-backend-bytes=17179869184"}, extraFlags)
	c := cluster{harness.Found("drystone", size, harness.Options{Dir: dir, Flags: flags, IsSecure: true})}
	c.awaitHealthy()
	c.ctl("user", "add", "root", "--no-password")
	c.ctl("user", "grant-role", "root", "root")
	c.ctl("auth", "enable")
	// This waits for the feature level.
	process.Await(func() error { return c.try("quota", "set", "/unused/", "1MiB") })
	return c
}

func (c cluster) awaitHealthy() {
	process.Await(func() error { return c.try("endpoint", "health") })
}

func (c cluster) ctlArgs(args ...string) []string {
	return slices.Concat([]string{
		"ctl", "--endpoints", strings.Join(c.Endpoints(), ","),
		"--cacert=ca.crt", "--cert=root.crt", "--key=root.key",
	}, args)
}

func (c cluster) try(args ...string) error {
	_, err := process.Output("drystone", c.ctlArgs(args...)...)
	return err
}

func (c cluster) ctl(args ...string) {
	must.Do(c.try(args...))
}

func (c cluster) addTenant(name, quota string) {
	issue(name)
	c.ctl("tenant", "add", name, "--quota", quota)
}

const password = "secret"

func (c cluster) setPassword(user string) {
	root := connect("root", c.Endpoints()...)
	defer root.Close()
	must.Get(root.UserChangePassword(context.Background(), user, password))
}

func hostPort(url string) string {
	return strings.TrimPrefix(url, "https://")
}

// connect opens one connection to each endpoint.
func connect(name string, endpoints ...string) *clientv3.Client {
	return must.Get(clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop(), TLS: clientTLS(name)}))
}

func clientTLS(name string) *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must.Get(os.ReadFile("ca.crt")))
	own := must.Get(tls.LoadX509KeyPair(name+".crt", name+".key"))
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{own}}
}

var (
	authority    *x509.Certificate
	authorityKey *ecdsa.PrivateKey
)

func createAuthority() {
	issue("ca")
	issue("server")
	issue("root")
}

// issue writes NAME.crt and NAME.key. The first certificate signs all.
func issue(name string) {
	issueFor(name, pkix.Name{CommonName: name})
}

func issueFor(name string, subject pkix.Name) {
	key := must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{
		Subject: subject, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		IsCA: authority == nil, BasicConstraintsValid: true,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if authority == nil {
		template.KeyUsage = x509.KeyUsageCertSign
		// Python rejects a certificate that does not identify the key of its CA.
		template.SubjectKeyId = []byte(name)
		authority, authorityKey = template, key
	}
	write := func(path, kind string, bytes []byte) {
		must.Do(os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: bytes}), 0o600))
	}
	write(name+".crt", "CERTIFICATE",
		must.Get(x509.CreateCertificate(rand.Reader, template, authority, &key.PublicKey, authorityKey)))
	write(name+".key", "PRIVATE KEY", must.Get(x509.MarshalPKCS8PrivateKey(key)))
}
