package gitserver

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Repository is a bare repository of the server, with a clone from which commits are pushed. Its default branch is main.
type Repository struct {
	// HTTPS and SSH are its URLs.
	HTTPS, SSH string
	// Clone is the directory of the clone.
	Clone string
}

// Create makes an empty repository, in place of any other of that name.
func (s *Server) Create(name string) (*Repository, error) {
	bare := filepath.Join(s.dir, name+".git")
	r := &Repository{HTTPS: s.https + "/" + name + ".git", SSH: s.ssh + bare, Clone: filepath.Join(s.dir, name+".clone")}
	if err := errors.Join(os.RemoveAll(bare), os.RemoveAll(r.Clone), os.Mkdir(r.Clone, 0o700)); err != nil {
		return nil, err
	}
	return r, r.each([]string{"init", "-q", "--bare", "-b", "main", bare}, []string{"init", "-q", "-b", "main"},
		[]string{"remote", "add", "origin", bare})
}

// Git runs git in the clone, and returns what it printed.
func (r *Repository) Git(args ...string) (string, error) {
	cmd := exec.Command("git", append([]string{"-c", "user.name=test", "-c", "user.email=test@example.org"}, args...)...)
	cmd.Dir = r.Clone
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1", "GIT_CONFIG_GLOBAL=/dev/null"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("git %v: %w: %s", args, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

func (r *Repository) each(commands ...[]string) error {
	for _, args := range commands {
		if _, err := r.Git(args...); err != nil {
			return err
		}
	}
	return nil
}

// Push commits files, by their paths, to a branch, and returns the commit's hash. A file without text is removed.
// A new branch begins at the commit that was pushed last.
func (r *Repository) Push(branch string, files map[string]string) (string, error) {
	if _, err := r.Git("checkout", "-q", branch, "--"); err != nil {
		if _, err := r.Git("checkout", "-q", "-b", branch); err != nil {
			return "", err
		}
	}
	for path, text := range files {
		path = filepath.Join(r.Clone, path)
		var err error
		if text == "" {
			err = os.Remove(path)
		} else if err = os.MkdirAll(filepath.Dir(path), 0o755); err == nil {
			err = os.WriteFile(path, []byte(text), 0o644)
		}
		if err != nil {
			return "", err
		}
	}
	err := r.each([]string{"add", "-A"}, []string{"commit", "-q", "--allow-empty", "-m", "a change to " + branch},
		[]string{"push", "-q", "--force", "origin", branch})
	if err != nil {
		return "", err
	}
	return r.Git("rev-parse", "HEAD")
}

// Head is the hash of a branch's newest commit.
func (r *Repository) Head(branch string) (string, error) {
	return r.Git("rev-parse", "refs/heads/"+branch)
}
