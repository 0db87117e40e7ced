package perform

import (
	"crypto/ed25519"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
)

func filesOf(text, env string) compose.Files {
	return compose.Files{Files: []compose.File{{Name: "compose.yaml", Text: text}, {Name: ".env", Text: env}}}
}

func TestAProjectStaysInItsNamespace(t *testing.T) {
	for _, c := range []struct{ recorded, text, env, want string }{
		{"", "", "", "my-app"},
		{"", "name: my_app", "", "my_app"},
		{"", "name: other", "", "my-app"},
		{"", "", "COMPOSE_PROJECT_NAME=other", "my-app"},
		{"my_app", "name: my-app", "", "my_app"},
		{"other", "name: other", "", "my-app"},
	} {
		p := &project{namespace: "my-app", dir: filepath.Join(t.TempDir(), "project")}
		model, err := p.load(t.Context(), c.recorded, filesOf(c.text+"\nservices: {web: {image: a}}", c.env))
		if err != nil || model.Name != c.want {
			t.Errorf("%+v: got %v, %v", c, model, err)
		}
	}
}

func TestOnlyTheFilesGiveVariables(t *testing.T) {
	t.Setenv("TAG", "of-the-process")
	p := &project{namespace: "shop", dir: t.TempDir()}
	_, err := p.load(t.Context(), "", filesOf("services: {web: {image: 'a:${TAG:?set it}'}}", ""))
	if _, refused := errors.AsType[*deploy.RefusedError](err); !refused || !strings.Contains(err.Error(), "set it") {
		t.Errorf("got %v", err)
	}
}

// sshServer shows its host key on loopback, and lets nobody in.
func sshServer(t *testing.T) (url, fingerprint string) {
	key, err := ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	listener, unheard := net.Listen("tcp", "127.0.0.1:0")
	if err = errors.Join(err, unheard); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	config := &ssh.ServerConfig{PasswordCallback: func(ssh.ConnMetadata, []byte) (*ssh.Permissions, error) {
		return nil, errors.ErrUnsupported
	}}
	config.AddHostKey(key)
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_, _, _, _ = ssh.NewServerConn(conn, config) // the client hangs up when it has the key
		}
	}()
	return "ssh://git@" + listener.Addr().String() + "/site.git", ssh.FingerprintSHA256(key.PublicKey())
}

func TestAnSSHServerIsTrustedBeforeADeployKeyIsMade(t *testing.T) {
	url, fingerprint := sshServer(t)
	spec, secret := delivery.Spec{Origin: delivery.Origin{Git: &delivery.Git{URL: url}}}, map[string][]byte{}
	first, err := completeLogins(t.Context(), spec, secret)
	if err != nil || first.HostKey == nil || !strings.Contains(first.HostKey.Fingerprints[0], fingerprint) || len(secret) > 0 {
		t.Fatalf("got %+v and %q: %v", first, secret, err)
	}
	secret[delivery.SecretKnownHosts] = []byte(first.HostKey.KnownHosts)
	second, err := completeLogins(t.Context(), spec, secret)
	if err != nil || second.HostKey != nil {
		t.Fatalf("got %+v: %v", second, err)
	}
	identity, err := ssh.ParsePrivateKey(secret[delivery.SecretIdentity])
	if err != nil || string(ssh.MarshalAuthorizedKey(identity.PublicKey())) != second.DeployKey+"\n" {
		t.Errorf("the deploy key %q is not that of the Secret: %v", second.DeployKey, err)
	}
}
