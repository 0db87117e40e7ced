package fetch

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/go-git/go-git/v5/plumbing/format/pktline"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/transport"
	"golang.org/x/crypto/ssh"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// NewIdentity makes an SSH key pair: the private key in OpenSSH's format, and the line for authorized_keys.
func NewIdentity() (private, public []byte, err error) {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, nil, err
	}
	block, err := ssh.MarshalPrivateKey(key, "")
	if err != nil {
		return nil, nil, err
	}
	signer, err := ssh.NewSignerFromKey(key)
	if err != nil {
		return nil, nil, err
	}
	return pem.EncodeToMemory(block), ssh.MarshalAuthorizedKey(signer.PublicKey()), nil
}

// sshSession runs git-upload-pack by SSH. go-git's own transport reads ~/.ssh, and waits for a silent server for ever.
type sshSession struct {
	hangUp  func()
	command *ssh.Session
	stdin   io.WriteCloser
	stdout  io.Reader
	stderr  excerpt
	asked   bool // for a pack
}

func sshAddress(e *transport.Endpoint) string {
	return net.JoinHostPort(strings.Trim(e.Host, "[]"), strconv.Itoa(cmp.Or(e.Port, 22)))
}

func (g *repository) openSSH(ctx context.Context) (session, error) {
	address := sshAddress(g.endpoint)
	identity, err := g.identity()
	if err != nil {
		return nil, err
	}
	known, err := hostKeysOf(g.request.Secret[delivery.SecretKnownHosts], address)
	if err != nil {
		return nil, err
	}
	var trusted atomic.Bool
	client, hangUp, err := g.dialer.ssh(ctx, address, &ssh.ClientConfig{
		User: cmp.Or(g.endpoint.User, "git"), Auth: []ssh.AuthMethod{ssh.PublicKeys(identity)},
		HostKeyAlgorithms: known.algorithms(),
		HostKeyCallback: func(host string, remote net.Addr, key ssh.PublicKey) error {
			err := known.check(host, remote, key)
			trusted.Store(err == nil)
			return err
		},
	})
	var broken net.Error
	if err != nil && trusted.Load() && ctx.Err() == nil && !errors.As(err, &broken) { // what is left is the login
		return nil, fmt.Errorf("the server refuses the SSH key: check the user, and add this deploy key: %s",
			bytes.TrimSpace(ssh.MarshalAuthorizedKey(identity.PublicKey())))
	} else if err != nil {
		return nil, err
	}
	s := &sshSession{hangUp: hangUp}
	if err := s.start(client, g.endpoint.Path); err != nil {
		hangUp()
		return nil, fmt.Errorf("start git-upload-pack: %w", err)
	}
	return s, nil
}

func (g *repository) identity() (ssh.Signer, error) {
	text := g.request.Secret[delivery.SecretIdentity]
	if len(text) == 0 {
		return nil, fmt.Errorf("SSH needs a private key: put one into the Secret as %q", delivery.SecretIdentity)
	}
	signer, err := ssh.ParsePrivateKey(text)
	if locked := (*ssh.PassphraseMissingError)(nil); errors.As(err, &locked) {
		signer, err = ssh.ParsePrivateKeyWithPassphrase(text, []byte(g.request.value(delivery.SecretPassword)))
	}
	if err != nil {
		return nil, fmt.Errorf("%q of the Secret has to be a private SSH key, and %q its passphrase if it has one: %w",
			delivery.SecretIdentity, delivery.SecretPassword, err)
	}
	return signer, nil
}

// ssh connects and signs in. The connection ends with ctx, or by hangUp.
func (d *dialer) ssh(ctx context.Context, address string, cfg *ssh.ClientConfig) (_ *ssh.Client, hangUp func(), _ error) {
	conn, err := d.dial(ctx, "tcp", address)
	if err != nil {
		return nil, nil, err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	hangUp = func() { stop(); conn.Close() }
	secure, channels, requests, err := ssh.NewClientConn(conn, address, cfg)
	if err != nil {
		hangUp()
		return nil, nil, cmp.Or(ctx.Err(), err)
	}
	return ssh.NewClient(secure, channels, requests), hangUp, nil
}

func (s *sshSession) start(client *ssh.Client, path string) (err error) {
	if s.command, err = client.NewSession(); err != nil {
		return err
	}
	if s.stdin, err = s.command.StdinPipe(); err != nil {
		return err
	}
	if s.stdout, err = s.command.StdoutPipe(); err != nil {
		return err
	}
	s.command.Stderr = &s.stderr
	if strings.HasPrefix(path, "/~") { // ssh://HOST/~USER/PATH is below that user's home
		path = path[1:]
	}
	return s.command.Start("git-upload-pack '" + strings.NewReplacer(`'`, `'\''`, `!`, `'\!'`).Replace(path) + "'")
}

func (s *sshSession) refs(ctx context.Context) (*packp.AdvRefs, error) {
	refs := packp.NewAdvRefs()
	switch err := refs.Decode(s.stdout); {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(err, packp.ErrEmptyInput):
		ended := s.command.Wait() // and with it, all of stderr is here
		return nil, fmt.Errorf("the server sends no repository (%s): check the path, and that the key may read it",
			cmp.Or(printable.Short(string(s.stderr), 300), fmt.Sprint(ended)))
	case err != nil:
		return nil, explainProtocol(err)
	case refs.IsEmpty():
		return nil, transport.ErrEmptyRemoteRepository
	}
	transport.FilterUnsupportedCapabilities(refs.Capabilities)
	return refs, nil
}

func (s *sshSession) pack(_ context.Context, request *packp.UploadPackRequest) (*packp.UploadPackResponse, error) {
	var text bytes.Buffer
	s.asked = true
	err := errors.Join(request.UploadRequest.Encode(&text), request.UploadHaves.Encode(&text, false),
		pktline.NewEncoder(&text).EncodeString("done\n"))
	if err == nil {
		_, err = text.WriteTo(s.stdin)
	}
	if err != nil {
		return nil, err
	}
	response := packp.NewUploadPackResponse(request)
	return response, response.Decode(io.NopCloser(s.stdout))
}

func (s *sshSession) close() {
	if !s.asked {
		_, _ = s.stdin.Write(pktline.FlushPkt) // only so that the server logs no error
	}
	s.hangUp()
}

// excerpt keeps the beginning of what is written to it.
type excerpt []byte

func (e *excerpt) Write(p []byte) (int, error) {
	*e = append(*e, p[:min(len(p), 1024-len(*e))]...)
	return len(p), nil
}
