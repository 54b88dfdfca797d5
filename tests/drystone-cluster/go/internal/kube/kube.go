// Package kube configures and calls a kube-apiserver on a loopback port.
package kube

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"
)

// Config is the kubeconfig that Prepare writes.
const Config = ".kube/config"

var (
	token     = rand.Text()
	transport = &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, MaxIdleConnsPerHost: 100}
)

// Server is a kube-apiserver.
type Server struct{ Port int }

func (s Server) url() string { return fmt.Sprint("https://127.0.0.1:", s.Port) }

// Prepare writes credentials to the working directory, and returns the server's flags for them.
func (s Server) Prepare() ([]string, error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	block := pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}
	config := fmt.Appendf(nil, `current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: %q, insecure-skip-tls-verify: true}}]
users: [{name: test, user: {token: %q}}]`, s.url(), token)
	err = errors.Join(os.MkdirAll(".kube", 0o700), os.WriteFile(Config, config, 0o600),
		os.WriteFile("sa.key", pem.EncodeToMemory(&block), 0o600),
		os.WriteFile("tokens.csv", []byte(token+",admin,1,system:masters\n"), 0o600))
	return []string{
		"--bind-address=127.0.0.1", fmt.Sprint("--secure-port=", s.Port), "--cert-dir=certs",
		"--token-auth-file=tokens.csv", "--service-account-issuer=" + s.url(),
		"--service-account-key-file=sa.key", "--service-account-signing-key-file=sa.key",
	}, err
}

func (s Server) open(method, path, body string, timeout time.Duration) (io.ReadCloser, error) {
	if path[0] != '/' {
		path = "/api/v1/namespaces/default/" + path
	}
	request, err := http.NewRequest(method, s.url()+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	if method == "PATCH" {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := (&http.Client{Transport: transport, Timeout: timeout}).Do(request)
	if err != nil {
		return nil, errors.Unwrap(err) // without the URL, so that errors can be counted by text
	}
	if response.StatusCode < 300 {
		return response.Body, nil
	}
	defer response.Body.Close()
	var status struct{ Message string }
	_ = json.NewDecoder(response.Body).Decode(&status) // not every error is JSON
	return nil, fmt.Errorf("%s: %s", response.Status, status.Message)
}

// Watch returns the stream of events after a resource version, for a day at most.
func (s Server) Watch(path string, version int64) (io.ReadCloser, error) {
	return s.open("GET", fmt.Sprint(path, "?watch=1&timeoutSeconds=86400&resourceVersion=", version), "", 0)
}

// Metrics returns the server's metrics in Prometheus' text format.
func (s Server) Metrics() (string, error) {
	response, err := s.open("GET", "/metrics", "", 30*time.Second)
	if err != nil {
		return "", err
	}
	defer response.Close()
	text, err := io.ReadAll(response)
	return string(text), err
}

// Call decodes the response into answer, unless that is nil. A relative path is in the default namespace.
func (s Server) Call(method, path, body string, answer any) error {
	response, err := s.open(method, path, body, 30*time.Second)
	if err != nil {
		return err
	}
	defer response.Close()
	text, err := io.ReadAll(response)
	if err != nil || answer == nil {
		return err
	}
	return json.Unmarshal(text, answer)
}
