package fetch

import (
	"bytes"
	"encoding/pem"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

const password = "s3cret-token"

// server is a repository that the real git serves by HTTPS and SSH.
type server struct {
	t    *testing.T
	home string
	dir  string
	sent atomic.Int64 // bytes, by HTTPS
	cut  atomic.Bool  // packs end early
}

func newServer(t *testing.T) *server {
	home := t.TempDir()
	s := &server{t: t, home: home, dir: filepath.Join(home, "it's")}
	s.run(home, "git", "init", "-q", "-b", "main", s.dir)
	return s
}

func (s *server) environment() []string {
	return []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + s.home, "GIT_CONFIG_NOSYSTEM=1", "GIT_AUTHOR_NAME=Test",
		"GIT_AUTHOR_EMAIL=test@example.com", "GIT_COMMITTER_NAME=Test", "GIT_COMMITTER_EMAIL=test@example.com",
	}
}

func (s *server) run(dir string, argv ...string) string {
	s.t.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, s.environment(), &stderr
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("%v: %v: %s", argv, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

func (s *server) git(args ...string) string {
	s.t.Helper()
	return s.run(s.dir, append([]string{"git"}, args...)...)
}

// commit writes files, given as name and text; a text "->TARGET" is a link.
func (s *server) commit(files ...string) string {
	s.t.Helper()
	for i := 0; i < len(files); i += 2 {
		path := filepath.Join(s.dir, files[i])
		must(s.t, os.MkdirAll(filepath.Dir(path), 0o755))
		if target, link := strings.CutPrefix(files[i+1], "->"); link {
			must(s.t, os.Symlink(target, path))
		} else {
			must(s.t, os.WriteFile(path, []byte(files[i+1]), 0o644))
		}
	}
	s.git("add", "-A")
	s.git("commit", "-q", "--allow-empty", "-m", "a \x1b[2Jsubject\n\nand a body")
	return s.git("rev-parse", "HEAD")
}

func (s *server) https() Request {
	backend := &cgi.Handler{
		Path: filepath.Join(s.git("--exec-path"), "git-http-backend"), Stderr: io.Discard,
		Env: append(s.environment(), "GIT_PROJECT_ROOT="+s.home, "GIT_HTTP_EXPORT_ALL=1"),
	}
	web := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, given, _ := r.BasicAuth(); given != password {
			http.Error(w, "not for "+given, http.StatusUnauthorized)
			return
		}
		answer := httptest.NewRecorder()
		backend.ServeHTTP(answer, r)
		if s.cut.Load() && r.Method == http.MethodPost {
			answer.Body.Truncate(answer.Body.Len() - 40)
		}
		s.sent.Add(int64(answer.Body.Len()))
		w.WriteHeader(answer.Code)
		w.Write(answer.Body.Bytes())
	}))
	s.t.Cleanup(web.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw})
	return Request{
		Origin: delivery.Origin{Git: &delivery.Git{URL: web.URL + "/it's"}}, Cache: s.t.TempDir(),
		Secret: map[string][]byte{delivery.SecretCA: ca, delivery.SecretPassword: []byte(password + "\n")},
	}
}

func newSigner(t *testing.T) (ssh.Signer, []byte) {
	private, _, err := NewIdentity()
	must(t, err)
	signer, err := ssh.ParsePrivateKey(private)
	must(t, err)
	return signer, private
}

func (s *server) ssh() Request {
	host, _ := newSigner(s.t)
	user, identity := newSigner(s.t)
	config := &ssh.ServerConfig{PublicKeyCallback: func(_ ssh.ConnMetadata, key ssh.PublicKey) (*ssh.Permissions, error) {
		if !has([]ssh.PublicKey{user.PublicKey()}, key) {
			return nil, os.ErrPermission
		}
		return nil, nil
	}}
	config.AddHostKey(host)
	url := "ssh://git@" + listen(s.t, func(conn net.Conn) { s.serveSSH(conn, config) }) + s.dir
	known, _, err := ScanHost(s.t.Context(), url)
	must(s.t, err)
	return Request{
		Origin: delivery.Origin{Git: &delivery.Git{URL: url}}, Cache: s.t.TempDir(),
		Secret: map[string][]byte{delivery.SecretIdentity: identity, delivery.SecretKnownHosts: known},
	}
}

// serveSSH runs one command in a shell, as sshd does. What fails here shows at the client.
func (s *server) serveSSH(conn net.Conn, config *ssh.ServerConfig) {
	_, channels, global, err := ssh.NewServerConn(conn, config)
	if err != nil {
		return
	}
	go ssh.DiscardRequests(global)
	for incoming := range channels {
		channel, requests, err := incoming.Accept()
		if err != nil {
			return
		}
		request := <-requests
		request.Reply(true, nil)
		cmd := exec.Command("sh", "-c", string(request.Payload[4:]))
		cmd.Env, cmd.Stdout, cmd.Stderr = s.environment(), channel, channel.Stderr()
		stdin, _ := cmd.StdinPipe()
		go func() { io.Copy(stdin, channel); stdin.Close() }()
		cmd.Run()
		channel.Close()
	}
}

func listen(t *testing.T, serve func(net.Conn)) (address string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go func() { defer conn.Close(); serve(conn) }()
		}
	}()
	return listener.Addr().String()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// listing has all files as NAME=TEXT, and links as NAME->TARGET.
func listing(t *testing.T, dir string) string {
	t.Helper()
	var all []string
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		if target, err := os.Readlink(filepath.Join(dir, name)); err == nil {
			all = append(all, name+"->"+target)
			return nil
		}
		text, err := os.ReadFile(filepath.Join(dir, name))
		all = append(all, name+"="+printable.Short(string(text), 11))
		return err
	}))
	return strings.Join(all, " ")
}

// gets wants Files to give these files, and Latest to agree.
func gets(t *testing.T, r Request, want string) delivery.Version {
	t.Helper()
	dir := t.TempDir()
	version, err := Files(t.Context(), r, dir)
	must(t, err)
	if id, err := Latest(t.Context(), r); err != nil || id != version.ID {
		t.Errorf("Latest is %q, %v; Files gave %q", id, err, version.ID)
	}
	if got := listing(t, dir); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	return version
}

// fails wants Files to say these words, no password, and to leave nothing.
func fails(t *testing.T, r Request, words string) error {
	t.Helper()
	dir := t.TempDir()
	_, err := Files(t.Context(), r, dir)
	if err == nil || !strings.Contains(err.Error(), words) || strings.Contains(err.Error(), "s3cret") {
		t.Errorf("got %v, want an error with %q", err, words)
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("%v is left", left)
	}
	return err
}
