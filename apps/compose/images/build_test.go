package images

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/internal/thread"
	"github.com/rundigitalplatform/rookery/volume/exposed"
)

func TestArgumentsOfABuild(t *testing.T) {
	dir, scratch := t.TempDir(), t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "Containerfile"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r := recipe{
		name: "localhost/app-web:latest", series: "app/web", platform: "linux/arm64", scratch: scratch,
		contexts: map[string]string{"base": "docker-image://localhost/app-base:latest"},
		options:  BuildOptions{Args: []string{"A=flag", "UNSET"}},
		project: &types.Project{
			Environment: types.Mapping{"B": "two words", "TOKEN": "s3cret"},
			Secrets:     types.Secrets{"token": {Environment: "TOKEN"}, "key": {File: "/key"}},
		},
	}
	r.service.Build = &types.BuildConfig{
		Context: dir, Dockerfile: "Dockerfile", Target: "prod", Network: "host", ShmSize: 1024, NoCache: true,
		Args: types.MappingWithEquals{"A": new("file"), "B": nil, "EMPTY": new("")}, Labels: types.Labels{"l": "1"},
		Tags: []string{"web:2"}, ExtraHosts: types.HostsList{"db": {"10.0.0.1"}}, SSH: types.SSHConfig{{ID: "default"}},
		Ulimits: map[string]*types.UlimitsConfig{"nofile": {Soft: 1, Hard: 2}, "nproc": {Single: 3}},
		Secrets: []types.ServiceSecretConfig{{Source: "token"}, {Source: "key", Target: "other"}},
	}
	have, err := r.arguments()
	want := []string{
		"build", "--format=docker", "--layers", "--tag=localhost/app-web:latest", "--tag=localhost/web:2",
		"--file=" + dir + "/Containerfile", "--secret=id=token,src=" + scratch + "/secret-0", "--secret=id=other,src=/key",
		"--platform=linux/arm64", "--target=prod", "--build-arg=A=flag", "--build-arg=B=two words", "--build-arg=EMPTY=",
		"--label=l=1", "--label=io.rookery.build=app/web", "--build-context=base=docker-image://localhost/app-base:latest",
		"--add-host=db:10.0.0.1", "--ulimit=nofile=1:2", "--ulimit=nproc=3:3", "--ssh=default", "--network=host",
		"--shm-size=1024", "--no-cache", "--", dir,
	}
	if err != nil || !slices.Equal(have, want) {
		t.Errorf("%v\n%q\nwant\n%q", err, have, want)
	}
	if text, err := os.ReadFile(scratch + "/secret-0"); string(text) != "s3cret" {
		t.Errorf("the secret's file has %q: %v", text, err)
	}
	if err := os.WriteFile(dir+"/.dockerignore", []byte(".git"), 0o600); err != nil {
		t.Fatal(err)
	}
	r.overSocket = true
	have, err = r.arguments()
	if rules, _ := os.ReadFile(scratch + "/ignore"); !slices.Contains(have, "--ignorefile="+scratch+"/ignore") ||
		string(rules) != ".git\n*/**/podman-build-secret*\n" {
		t.Errorf("over a socket it ignores %q: %v", rules, err)
	}
	r.service.Build.Dockerfile = "missing"
	if _, err := r.arguments(); err == nil || !strings.Contains(err.Error(), "build.dockerfile") {
		t.Errorf("without a Dockerfile: %v", err)
	}
}

func TestBasesOfADockerfile(t *testing.T) {
	const stages = "FROM a AS one\nFROM unused AS two\nFROM b\nFROM ONE as Three\nCOPY --from=2 x y\nCOPY --from=c:1 x y\n"
	for _, c := range []struct{ dockerfile, target, want string }{
		{"\ufeff# syntax=docker/dockerfile:1\r\nfrom node:20\r\n", "", "node:20"},
		{"FROM --platform=$BUILDPLATFORM \\\n # a comment\n golang AS b\nFROM scratch\nCOPY --from=b x y", "", "golang"},
		{stages, "", "a b c:1"},
		{stages, "two", "unused"},
		{"ARG V=1 GIVEN=no\nARG B=\"py:$V\"\nFROM ${B}-${GIVEN}${NONE:--slim}", "", "py:1-yes-slim"},
		{"FROM app:${TARGETARCH}", "", ""},
		{"FROM python\nRUN python <<-'END'\nfrom os import path\nEND\nCOPY --from=d x y", "", "python d"},
		{"FROM\n\\\nCOPY", "", ""},
		{"", "", ""},
	} {
		if have := strings.Join(basesOf(c.dockerfile, map[string]string{"GIVEN": "yes"}, c.target), " "); have != c.want {
			t.Errorf("%q has the bases %q, want %q", c.dockerfile, have, c.want)
		}
	}
}

func TestPlatformsAreThoseOfThePeers(t *testing.T) {
	for _, c := range []struct{ platforms, peers, want string }{
		{"", "arm64 amd64", ""},
		{"", "arm64", "linux/arm64"},
		{"linux/amd64 linux/arm/v7 linux/arm64", "amd64 arm", "linux/arm/v7 linux/amd64"},
		{"linux/s390x", "amd64", "error"},
		{"", "", "error"},
	} {
		var s types.ServiceConfig
		s.Build = &types.BuildConfig{Platforms: strings.Fields(c.platforms)}
		var peers []facts.Peer
		for architecture := range strings.FieldsSeq(c.peers) {
			peers = append(peers, facts.Peer{Architecture: architecture})
		}
		have, err := platformsFor(s, peers, "amd64")
		if err != nil {
			have = []string{"error"}
		}
		if strings.Join(have, " ") != c.want {
			t.Errorf("%q for peers %q: %q, %v", c.platforms, c.peers, have, err)
		}
	}
}

func TestBuilderIsThePodmanOfThePeer(t *testing.T) {
	for _, c := range []struct {
		host, socket, remote string
		shares               bool
	}{
		{"", "/srv/podman.sock", "unix:///srv/podman.sock", true},
		{"unix:///srv/podman.sock", "/srv/podman.sock", "unix:///srv/podman.sock", true},
		{"ssh://builder", "/srv/podman.sock", "ssh://builder", false},
		{"", systemSocket, "", os.Geteuid() == 0},
	} {
		t.Setenv("CONTAINER_HOST", c.host)
		if b := (Builder{Peer: "h1", Socket: c.socket}); b.remote() != c.remote || b.sharesStorage() != c.shares {
			t.Errorf("%+v: builds at %q, shares: %v", c, b.remote(), b.sharesStorage())
		}
	}
}

func TestABuildReadsWhatWasChecked(t *testing.T) {
	privileged.Require(t)
	top := t.TempDir()
	app := top + "/app"
	r := recipe{
		scratch: t.TempDir(), contexts: map[string]string{"more": app},
		project: &types.Project{Secrets: types.Secrets{"key": {File: app + "/Dockerfile"}}},
	}
	r.service.Build = &types.BuildConfig{Context: app, Secrets: []types.ServiceSecretConfig{{Source: "key"}}}
	err := thread.Run(func() error {
		err := errors.Join(os.Mkdir(app, 0o700), os.WriteFile(app+"/Dockerfile", nil, 0o600),
			os.WriteFile(app+"/Dockerfile.dockerignore", nil, 0o600), r.stage(exposed.Dirs{{Path: top}}.With),
			os.Rename(app, top+"/old"), os.Symlink(t.TempDir(), app))
		b := r.service.Build
		for _, path := range []string{
			b.Context + "/Dockerfile", b.Dockerfile, b.Dockerfile + ".dockerignore", r.contexts["more"] + "/Dockerfile",
			r.project.Secrets["key"].File,
		} {
			_, missing := os.Stat(path)
			err = errors.Join(err, missing)
		}
		return err
	})
	// Tidying up must not reach the context.
	if err := errors.Join(err, os.RemoveAll(r.scratch), os.Remove(top+"/old/Dockerfile")); err != nil {
		t.Error(err)
	}
}
