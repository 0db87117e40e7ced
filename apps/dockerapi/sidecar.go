package dockerapi

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// maxRefusals bounds the Events of an hour.
const maxRefusals = 20

// sidecar is the ServiceAccount of a pod that serves docker.sock.
type sidecar struct {
	files fs.FS
	pod   v1.ObjectReference

	mu      sync.Mutex
	refused map[string]time.Time // when each refusal became an Event
}

// Sidecar returns the caller that a pod is at the API with this address, HOST:PORT. files has token and ca.crt, and the
// pod's namespace, name and uid. It sees all namespaces if it may, and else its own. Refusals become Events of the pod.
func Sidecar(address string, files fs.FS) (Caller, error) {
	s := &sidecar{files: files, pod: v1.ObjectReference{APIVersion: "v1", Kind: "Pod"}, refused: map[string]time.Time{}}
	for name, into := range map[string]*string{
		"namespace": &s.pod.Namespace, "name": &s.pod.Name, "uid": (*string)(&s.pod.UID),
	} {
		text, err := fs.ReadFile(files, name)
		if err != nil {
			return Caller{}, fmt.Errorf("read the ServiceAccount: %w", err)
		}
		*into = string(text)
	}
	transport := &http.Transport{
		DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return s.dial(ctx, address, "h2", "http/1.1")
		},
		ForceAttemptHTTP2: true, ResponseHeaderTimeout: time.Minute, IdleConnTimeout: time.Minute,
		// Pings end the streams from a peer that has died.
		HTTP2: &http.HTTP2Config{SendPingTimeout: 15 * time.Second, PingTimeout: 10 * time.Second},
	}
	return Caller{
		URL: "https://" + address, Transport: transport, sidecar: s,
		Dial:       func(ctx context.Context) (net.Conn, error) { return s.dial(ctx, address, "http/1.1") },
		Namespaces: func(context.Context) ([]string, error) { return []string{s.pod.Namespace}, nil },
	}, nil
}

// dial reads the CA each time, since it is rotated.
func (s *sidecar) dial(ctx context.Context, address string, protocols ...string) (net.Conn, error) {
	ca, err := fs.ReadFile(s.files, "ca.crt")
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), NextProtos: protocols}
	if !config.RootCAs.AppendCertsFromPEM(ca) {
		return nil, errors.New("the ConfigMap kube-root-ca.crt has no certificate")
	}
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: 10 * time.Second}, Config: config}
	return dialer.DialContext(ctx, "tcp", address)
}

// authorize reads the token each time, for the same reason.
func (s *sidecar) authorize(h http.Header) error {
	token, err := fs.ReadFile(s.files, "token")
	h.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	return err
}

// warn records a refusal as an Event of the pod.
func (s *sidecar) warn(ctx context.Context, as Caller, refusal string) error {
	if !s.isNews(refusal) {
		return nil
	}
	now := metav1.Now()
	return as.call(ctx, http.MethodPost, "/api/v1/namespaces/"+s.pod.Namespace+"/events", v1.Event{
		ObjectMeta: metav1.ObjectMeta{GenerateName: s.pod.Name + "-"}, InvolvedObject: s.pod,
		Type: v1.EventTypeWarning, Reason: "DockerRequestRefused", Message: refusal,
		Source: v1.EventSource{Component: "docker-socket"}, FirstTimestamp: now, LastTimestamp: now, Count: 1,
	}, &struct{}{})
}

// isNews keeps a client that polls from writing to the cluster all day.
func (s *sidecar) isNews(refusal string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.refused, func(_ string, at time.Time) bool { return time.Since(at) > time.Hour })
	if _, told := s.refused[refusal]; told || len(s.refused) >= maxRefusals {
		return false
	}
	s.refused[refusal] = time.Now()
	return true
}
