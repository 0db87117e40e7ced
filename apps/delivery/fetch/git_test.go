package fetch

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

func at(r Request, g delivery.Git) Request {
	if g.URL == "" {
		g.URL = r.Origin.Git.URL
	}
	r.Origin.Git = &g
	return r
}

func withSecret(r Request, key, value string) Request {
	r.Secret = maps.Clone(r.Secret)
	r.Secret[key] = []byte(value)
	return r
}

func TestFollowsBranchesTagsAndCommits(t *testing.T) {
	for name, connect := range map[string]func(*server) Request{"https": (*server).https, "ssh": (*server).ssh} {
		t.Run(name, func(t *testing.T) {
			s := newServer(t)
			r := connect(s)
			fails(t, r, "empty")
			first := s.commit("a", "1", "d/b", "2", "d/link", "->../a")
			want := delivery.Version{ID: first, Name: "main@" + first[:7], Message: `a \x1b[2Jsubject`}
			if got := gets(t, r, "a=1 d/b=2 d/link->../a"); got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
			s.git("rm", "-rq", "d")
			second := s.commit()
			gets(t, r, "a=1")
			s.git("tag", "-a", "-m", "annotated", "v2")
			s.git("tag", "light")
			third := s.commit("a", "3")
			s.commit("a", "4")
			for _, tag := range []string{"v2", "light", "v2"} {
				if got := gets(t, at(r, delivery.Git{Tag: tag}), "a=1"); got.ID != second {
					t.Errorf("tag %s is %s, want %s", tag, got.ID, second)
				}
			}
			gets(t, at(r, delivery.Git{Branch: "main"}), "a=4")
			gets(t, at(r, delivery.Git{Commit: third}), "a=3")
			gets(t, r, "a=4")
			s.git("config", "uploadpack.allowReachableSHA1InWant", "true")
			gets(t, at(r, delivery.Git{Commit: first}), "a=1 d/b=2 d/link->../a")
			s.git("config", "uploadpack.allowReachableSHA1InWant", "false")
			gets(t, r, "a=4")

			s.git("reset", "-q", "--hard", second) // a force push, after which the server forgets what the cache has
			s.commit("a", "5")
			s.git("reflog", "expire", "--expire=now", "--all")
			s.git("gc", "-q", "--prune=now")
			gets(t, r, "a=5")

			fails(t, at(r, delivery.Git{Branch: "master"}), `no branch "master": push it, or name another (the server has main)`)
			fails(t, at(r, delivery.Git{Commit: strings.Repeat("1", 40)}), "no branch or tag has the commit")
			fails(t, at(r, delivery.Git{URL: r.Origin.Git.URL + "-not"}), "check the")
			r.Cache = ""
			gets(t, r, "a=5")
		})
	}
}

func TestCacheSavesDownloadsAndMayBeDamaged(t *testing.T) {
	s := newServer(t)
	r := s.https()
	large := make([]byte, 2<<20)
	rand.Read(large)
	copy(large, "large file..")
	s.commit("large", string(large))
	gets(t, r, "large=large file.…")
	s.commit("a", "0")
	s.commit("a", "1", "large", string(large)+"changed")
	s.cut.Store(true)
	fails(t, r, "download main")
	s.cut.Store(false)
	s.sent.Store(0)
	const want = "a=1 large=large file.…"
	gets(t, r, want)
	if sent := s.sent.Load(); sent > 5000 {
		t.Errorf("%d bytes were sent for a small change", sent)
	}

	for _, damage := range []struct {
		files string
		how   func([]byte) []byte
	}{
		{"objects/pack/*.pack", func(b []byte) []byte { b[len(b)/2] ^= 1; return b }},
		{"objects/pack/*.pack", func([]byte) []byte { return nil }},
		{"objects/pack/*.idx", func(b []byte) []byte { return b[:len(b)/2] }},
		{"last-*", func([]byte) []byte { return nil }},
	} {
		paths, _ := filepath.Glob(filepath.Join(r.Cache, "git", damage.files))
		if len(paths) == 0 {
			t.Fatalf("the cache has no %s", damage.files)
		}
		for _, path := range paths {
			data, err := os.ReadFile(path)
			must(t, errors.Join(err, os.Chmod(path, 0o600), os.WriteFile(path, damage.how(data), 0o600)))
		}
		gets(t, r, want)
	}
}

func TestWhatCannotBeFetchedIsRefusedWhereItMatters(t *testing.T) {
	s := newServer(t)
	r := s.https()
	first := s.commit("app/a", "1", "app/.github/logo.png", lfsPointer+"v1\n", "lfs/data", lfsPointer+"v1\n",
		"out/link", "->../../x", "chain/top", "->..", "chain/link", "->top/..")
	s.git("update-index", "--add", "--cacheinfo", "160000,"+first+",sub/module")
	s.git("commit", "-qm", "a submodule")
	for path, words := range map[string]string{
		"lfs": "Git LFS", "./sub/": "submodule", "sub/module/deploy": "submodule", "sub/module": "submodule",
		"out": "leads out", "chain": "leads out", "": "list it in .sourceignore",
	} {
		r.Path = path
		fails(t, r, words)
	}
	r.Path = "app"
	gets(t, r, "app/a=1 chain/top->..")
	must(t, os.MkdirAll(filepath.Join(s.dir, "sub/module"), 0o755))
	s.commit(".sourceignore", "link\nlfs/\n", "sub/.sourceignore", "module/")
	r.Path = ""
	gets(t, r, ".sourceignore=link lfs/ app/a=1 chain/top->.. sub/.sourceignore=module/")
}

func TestSignatures(t *testing.T) {
	s := newServer(t)
	r := s.https()
	public := map[string]string{}
	for _, kind := range []string{"ed25519", "ecdsa", "rsa"} {
		s.run(s.home, "ssh-keygen", "-q", "-t", kind, "-N", "", "-f", kind)
		public[kind] = s.run(s.home, "cat", kind+".pub")
	}
	sign := func(kind string, args ...string) {
		s.git(append([]string{"-c", "gpg.format=ssh", "-c", "user.signingkey=" + filepath.Join(s.home, kind)}, args...)...)
	}
	refused := func(r Request, words string) {
		t.Helper()
		if err := fails(t, r, words); !errors.Is(err, ErrSignature) {
			t.Errorf("%v is not ErrSignature", err)
		}
	}
	r.Keys = []string{"test@example.com " + public["ed25519"], public["rsa"]}
	s.commit("a", "1")
	refused(r, "it has no signature")
	sign("ecdsa", "commit", "--amend", "-S", "-m", "foreign")
	refused(r, "the key ecdsa-sha2-nistp256 SHA256:")
	for _, kind := range []string{"rsa", "ed25519"} {
		sign(kind, "commit", "--amend", "-S", "-m", "good")
		fingerprint := strings.Fields(s.run(s.home, "ssh-keygen", "-lf", kind))[1]
		if got := gets(t, r, "a=1"); !strings.HasSuffix(got.Signer, fingerprint) {
			t.Errorf("signed by %q, want %s", got.Signer, fingerprint)
		}
	}
	changed := strings.Replace(s.git("cat-file", "commit", "HEAD"), "\ngood", "\nedited", 1) + "\n"
	must(t, os.WriteFile(filepath.Join(s.home, "changed"), []byte(changed), 0o644))
	s.git("update-ref", "refs/heads/main", s.git("hash-object", "-w", "-t", "commit", "../changed"))
	refused(r, "not valid")

	s.commit("a", "2")
	sign("ed25519", "tag", "-s", "-m", "release", "v2")
	gets(t, at(r, delivery.Git{Tag: "v2"}), "a=2")
	s.git("update-ref", "refs/tags/stable", "refs/tags/v2")
	refused(at(r, delivery.Git{Tag: "stable"}), `the signature is of the tag "v2"`)

	t.Cleanup(func() { s.run(s.home, "gpgconf", "--kill", "gpg-agent") })
	s.run(s.home, "gpg", "--batch", "--passphrase", "", "--quick-gen-key", "Test <test@example.com>", "ed25519")
	s.git("commit", "--amend", "-S", "-m", "by OpenPGP")
	refused(r, "another OpenPGP key")
	r.Keys = append(r.Keys, s.run(s.home, "gpg", "--armor", "--export"))
	if got := gets(t, r, "a=2"); !strings.HasSuffix(got.Signer, "Test <test@example.com>") {
		t.Errorf("signed by %q", got.Signer)
	}

	for _, text := range []string{"", "# nothing", "ssh-ed25519 AAAA", s.run(s.home, "cat", "ed25519")} {
		if name, err := ParseKey(text); err == nil {
			t.Errorf("%.20q is taken for the key %s", text, name)
		}
		r.Keys = []string{text}
		refused(r, "key 1 of the source")
	}
}

func TestLoginsAndHostKeys(t *testing.T) {
	s := newServer(t)
	s.commit("a", "1")
	web, secure := s.https(), s.ssh()
	fails(t, withSecret(web, delivery.SecretPassword, ""), "wants a login")
	fails(t, withSecret(web, delivery.SecretPassword, "s3cret-wrong"), "refuses the login")
	fails(t, withSecret(web, delivery.SecretCA, ""), "unknown CA")
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	fails(t, at(web, delivery.Git{URL: "https://" + plain.Listener.Addr().String() + "/r"}), "has no TLS")
	for _, url := range []string{"https://u:s3cret@127.0.0.1/r", "https://u:s3cret@127.0.0.1:x/r", s.dir, "file://" + s.dir} {
		fails(t, at(web, delivery.Git{URL: url}), "Git URL")
	}

	other, otherIdentity := newSigner(t)
	line := string(secure.Secret[delivery.SecretKnownHosts])
	host, key, _ := strings.Cut(line, " ")
	fails(t, withSecret(secure, delivery.SecretIdentity, string(otherIdentity)), "add this deploy key: ssh-ed25519")
	fails(t, withSecret(secure, delivery.SecretIdentity, ""), "needs a private key")
	for known, words := range map[string]string{
		"": "is not known", "127.0.0.1 " + key: "is not known", "*,!" + line: "is not known", "a b c": "ssh-keyscan",
		host + " " + string(ssh.MarshalAuthorizedKey(other.PublicKey())): "is not trusted",
		line + "@revoked * " + key:                                       "is not trusted",
	} {
		fails(t, withSecret(secure, delivery.SecretKnownHosts, known), words)
	}
	for _, known := range []string{knownhosts.HashHostname(host) + " " + key, "# scanned\nother,[127.0.*]:* " + key} {
		gets(t, withSecret(secure, delivery.SecretKnownHosts, known), "a=1")
	}
}

func TestOtherServersAreNotQuoted(t *testing.T) {
	for status, words := range map[int]string{200: "not that of a Git server", 404: "no such repository", 502: "502 Bad Gateway"} {
		web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			io.WriteString(w, "s3cret page")
		}))
		fails(t, at(Request{}, delivery.Git{URL: strings.Replace(web.URL, "//", "//s3cret@", 1)}), words)
		web.Close()
	}
}

func TestSilenceAndSizeAreBounded(t *testing.T) {
	s := newServer(t)
	s.commit("a", "1")
	silent := listen(t, func(conn net.Conn) { io.Copy(io.Discard, conn) })
	secure := s.ssh()
	_, key, _ := strings.Cut(string(secure.Secret[delivery.SecretKnownHosts]), " ")
	for _, scheme := range []string{"http", "https", "ssh"} {
		r := at(withSecret(secure, delivery.SecretKnownHosts, "* "+key), delivery.Git{URL: scheme + "://" + silent + "/r"})
		g, err := newRepository(r)
		must(t, err)
		g.dialer.stall = 50 * time.Millisecond
		if _, err := g.latest(t.Context()); !strings.Contains(r.failure(g, err).Error(), "stopped answering") {
			t.Errorf("%s: %v", scheme, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		if _, err := Latest(ctx, r); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%s with a deadline: %v", scheme, err)
		}
		cancel()
	}
	g, err := newRepository(s.https())
	must(t, err)
	g.dialer.left.Store(100)
	if _, err := g.latest(t.Context()); !errors.Is(err, errDownloadLimit) {
		t.Errorf("beyond the limit: %v", err)
	}
}
