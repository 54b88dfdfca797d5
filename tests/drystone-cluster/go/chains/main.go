// Generates certificate chains and presents each twice: to etcd's TLS settings, and to Drystone's.
// See crates/platform/drystone-tls/tests/it/generated.rs, which runs it as `chains FIRST END` in an empty
// folder and listens there on drystone.sock.
//
// For each seed it writes the files of the verifying side, prints a report as one line of JSON, and
// connects. It goes on when that connection is closed. The seed decides all but keys and the time.
package main

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"strconv"

	"go.etcd.io/etcd/client/pkg/v3/transport"

	"drystone/load/internal/must"
)

// report has the settings of the verifying side, and etcd's verdict.
type report struct {
	Seed  uint64
	Focus string
	// The host that is dialled. Empty if the chain is a client's.
	Host             string
	CRL              string
	AllowedCNs       []string
	AllowedHostnames []string

	Refusal string // Empty if etcd accepts.
	User    string
}

func write(name string, content []byte) {
	must.Do(os.WriteFile(name, content, 0o600))
}

// present shows the chain in a handshake, and sends one byte if that succeeds.
func (t *trial) present(conn net.Conn) {
	defer conn.Close()
	config := &tls.Config{
		InsecureSkipVerify:     true,
		ClientAuth:             tls.RequireAnyClientCert,
		SessionTicketsDisabled: true,
		MaxVersion:             t.version,
		Certificates:           []tls.Certificate{t.sent},
		// Also where it fits none of the CAs that the server names.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &t.sent, nil
		},
	}
	side := tls.Client
	if t.Host != "" {
		side = tls.Server
	}
	// Errors are the other side's refusals, which it reports itself.
	if _, err := side(conn, config).Write([]byte{1}); err != nil {
		_ = conn.(*net.UnixConn).CloseWrite()
	}
	_, _ = io.Copy(io.Discard, conn)
}

// verify is etcd's side of the handshake, and returns the user.
func (t *trial) verify(conn net.Conn) (string, error) {
	defer conn.Close()
	info := transport.TLSInfo{
		CertFile:         "own.crt",
		KeyFile:          "own.key",
		TrustedCAFile:    "ca.crt",
		ServerName:       t.Host,
		AllowedCNs:       t.AllowedCNs,
		AllowedHostnames: t.AllowedHostnames,
	}
	if t.CRL != "" {
		info.CRLFile = "whole.crl"
	}
	configure, side := info.ServerConfig, tls.Server
	if t.Host != "" {
		configure, side = info.ClientConfig, tls.Client
	}
	config, err := configure()
	if err != nil {
		return "", err
	}
	info.ConfigureCRLVerification(config)
	secure := side(conn, config)
	if _, err := secure.Read(make([]byte, 1)); err != nil {
		return "", err
	}
	// etcd's releases are built with Go 1.26, which accepts only text in a name.
	for _, cert := range secure.ConnectionState().PeerCertificates {
		for _, attribute := range append(cert.Subject.Names, cert.Issuer.Names...) {
			if _, isText := attribute.Value.(string); !isText {
				return "", errors.New("a name has an attribute that is not text")
			}
		}
	}
	return secure.ConnectionState().VerifiedChains[0][0].Subject.CommonName, nil
}

func main() {
	first := must.Get(strconv.ParseUint(os.Args[1], 10, 64))
	end := must.Get(strconv.ParseUint(os.Args[2], 10, 64))
	etcd := must.Get(net.Listen("unix", "etcd.sock"))
	for seed := first; seed < end; seed++ {
		t := generate(seed)
		go t.present(must.Get(net.Dial("unix", "etcd.sock")))
		user, err := t.verify(must.Get(etcd.Accept()))
		if t.User = user; err != nil {
			t.Refusal = err.Error()
		}
		must.Do(json.NewEncoder(os.Stdout).Encode(t.report))
		t.present(must.Get(net.Dial("unix", "drystone.sock")))
	}
}
