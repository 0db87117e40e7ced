package images

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// seriesLabel is node/images.LabelBuild, by which the peers remove old builds.
const seriesLabel = "io.rookery.build"

// series is the value of that label.
func series(namespace, service string) string { return namespace + "/" + service }

// recipe is one run of podman build.
type recipe struct {
	project  *types.Project
	service  types.ServiceConfig
	name     string // of the image, in full
	series   string
	platform string            // empty: this machine's
	contexts map[string]string // the additional ones
	options  BuildOptions
	scratch  string // a private directory for what Podman takes only from files
	// overSocket: podman sends the context to a service.
	overSocket bool
}

// arguments are podman's. The format is Docker's, because OCI's has no HEALTHCHECK and no SHELL.
func (r recipe) arguments() ([]string, error) {
	build := r.service.Build
	args := []string{"build", "--format=docker", "--layers"}
	add := func(flag string, values ...string) {
		for _, value := range values {
			if value != "" {
				args = append(args, "--"+flag+"="+value)
			}
		}
	}
	names, err := r.names()
	if err != nil {
		return nil, err
	}
	file, err := r.dockerfile()
	if err != nil {
		return nil, err
	}
	secrets, err := r.secrets()
	if err != nil {
		return nil, err
	}
	ignored, err := r.ignoreFile(file)
	if err != nil {
		return nil, err
	}
	add("ignorefile", ignored)
	add("tag", names...)
	add("file", file)
	add("secret", secrets...)
	add("platform", r.platform)
	add("target", build.Target)
	add("build-arg", pairs(r.buildArgs())...)
	add("label", append(pairs(build.Labels), seriesLabel+"="+r.series)...)
	add("build-context", pairs(r.contexts)...)
	add("add-host", slices.Sorted(slices.Values(build.ExtraHosts.AsList(":")))...)
	add("ulimit", ulimits(build.Ulimits)...)
	add("ssh", append(sshKeys(build.SSH), r.options.SSH...)...)
	if build.Network != "default" {
		add("network", build.Network)
	}
	if build.ShmSize > 0 {
		add("shm-size", strconv.FormatInt(int64(build.ShmSize), 10))
	}
	if build.NoCache || r.options.NoCache || len(build.NoCacheFilter) > 0 { // Podman cannot leave out single stages
		args = append(args, "--no-cache")
	}
	return append(args, "--", build.Context), nil
}

// names are the image's own, and its build.tags.
func (r recipe) names() ([]string, error) {
	if strings.Contains(r.name, "@") {
		return nil, fmt.Errorf("a build cannot be named %s: take the digest out of `image`", r.name)
	}
	all := []string{r.name}
	for _, tag := range r.service.Build.Tags {
		names, err := qualify(tag)
		if err != nil {
			return nil, fmt.Errorf("build.tags: %q: %w", tag, err)
		}
		if !slices.Contains(all, names[0]) {
			all = append(all, names[0])
		}
	}
	return all, nil
}

// isRemote: the context is a URL, or the address of a Git repository.
func (r recipe) isRemote() bool { return !filepath.IsAbs(r.service.Build.Context) }

// dockerfile returns the path of the Dockerfile. It writes an inline one.
func (r recipe) dockerfile() (string, error) {
	build := r.service.Build
	if build.DockerfileInline != "" {
		path := filepath.Join(r.scratch, "Dockerfile")
		return path, os.WriteFile(path, []byte(build.DockerfileInline), 0o600)
	}
	path := cmp.Or(build.Dockerfile, "Dockerfile")
	if r.isRemote() {
		return path, nil
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(build.Context, path)
	}
	_, err := os.Stat(path)
	if err == nil {
		return path, nil
	}
	if filepath.Base(path) == "Dockerfile" { // compose-go's default
		for _, other := range []string{"dockerfile", "Containerfile"} {
			other = filepath.Join(filepath.Dir(path), other)
			if _, err := os.Stat(other); err == nil {
				return other, nil
			}
		}
	}
	return "", fmt.Errorf("%w: correct build.context or build.dockerfile", err)
}

// buildArgs are the file's and the command line's. One without a value has that of the environment, if any.
func (r recipe) buildArgs() map[string]string {
	given := types.MappingWithEquals{}.OverrideBy(r.service.Build.Args).OverrideBy(types.NewMappingWithEquals(r.options.Args))
	return given.Resolve(r.project.Environment.Resolve).ToMapping()
}

// secrets are the values of --secret. Those that are no file yet are written to one, never to the command line.
func (r recipe) secrets() (all []string, _ error) {
	for i, use := range r.service.Build.Secrets {
		secret := r.project.Secrets[use.Source]
		path := secret.File
		if path == "" {
			content, found := r.project.Environment[secret.Environment]
			if !found {
				return nil, fmt.Errorf("the secret %s has no content: give it a `file`, or set the variable of its `environment`",
					use.Source)
			}
			path = filepath.Join(r.scratch, "secret-"+strconv.Itoa(i))
			if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
				return nil, err
			}
		}
		id := cmp.Or(use.Target, use.Source)
		if strings.Contains(id+path, ",") {
			return nil, fmt.Errorf("the secret %s has a comma in its name or path, which Podman cannot take: rename it", use.Source)
		}
		all = append(all, "id="+id+",src="+path)
	}
	return all, nil
}

// ignoreFile keeps secrets out of the image; "": there is no need. Over a socket, podman sends each secret twice, and
// the service leaves one copy in the context, below the context's own absolute path, where `COPY .` would take it.
func (r recipe) ignoreFile(dockerfile string) (string, error) {
	dir := r.service.Build.Context
	if !r.overSocket || len(r.service.Build.Secrets) == 0 {
		return "", nil
	}
	if r.isRemote() {
		return "", errors.New("podman would leave the secrets in a remote context, when it builds over a socket: " +
			"check the context out into a directory")
	}
	var rules []byte
	for _, path := range []string{
		dockerfile + ".containerignore", dockerfile + ".dockerignore", dir + "/.containerignore", dir + "/.dockerignore",
	} {
		var err error
		if rules, err = os.ReadFile(path); err == nil {
			break
		} else if !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	path := filepath.Join(r.scratch, "ignore")
	return path, os.WriteFile(path, append(rules, "\n*/**/podman-build-secret*\n"...), 0o600)
}

// pairs are KEY=VALUE, sorted.
func pairs(m map[string]string) (all []string) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		all = append(all, key+"="+m[key])
	}
	return all
}

func ulimits(limits map[string]*types.UlimitsConfig) []string {
	all := map[string]string{}
	for name, limit := range limits {
		all[name] = fmt.Sprintf("%d:%d", cmp.Or(limit.Single, limit.Soft), cmp.Or(limit.Single, limit.Hard))
	}
	return pairs(all)
}

func sshKeys(keys types.SSHConfig) (all []string) {
	for _, key := range keys {
		all = append(all, strings.TrimSuffix(key.ID+"="+key.Path, "="))
	}
	slices.Sort(all)
	return all
}
