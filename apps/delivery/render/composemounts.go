package render

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/delivery/sops"
)

// confine uses the files that deploying a project reads, and refuses those that are not the source's. An encrypted one
// becomes a secret with its content inline, so that it is never on a disk. Absolute bind mounts are paths of the peers.
func (p *project) confine(model *types.Project) error {
	if model.Secrets == nil {
		model.Secrets = types.Secrets{}
	}
	for _, name := range slices.Sorted(maps.Keys(model.Secrets)) {
		content, encrypted, err := p.mounted(model.Secrets[name].File)
		if err != nil {
			return fmt.Errorf("secrets.%s: %w", name, err)
		} else if encrypted {
			model.Secrets[name] = types.SecretConfig{Name: model.Secrets[name].Name, Content: string(content)}
		}
	}
	for _, name := range model.ServiceNames() {
		service := model.Services[name]
		if err := cmp.Or(p.dropBuild(&service), p.confineMounts(model, &service), p.confineConfigs(model, &service),
			p.confineProfile(service)); err != nil {
			return fmt.Errorf("services.%s: %w", name, err)
		}
		p.hideEnvironment(&service)
		model.Services[name] = service
	}
	return nil
}

// hideEnvironment keeps the hidden values out of the pod template: a service with an env file has a Secret.
func (p *project) hideEnvironment(service *types.ServiceConfig) {
	for _, value := range service.Environment {
		if value != nil && len(service.EnvFiles) == 0 && p.hidden.within(*value) {
			service.EnvFiles = []types.EnvFile{{Path: p.absolute(path.Join(p.dir, ".env"))}}
		}
	}
}

func (p *project) dropBuild(service *types.ServiceConfig) error {
	if service.Build != nil && service.Image == "" {
		return errors.New("a source builds no images: push it to a registry, and name it by the key image")
	}
	if service.Build = nil; service.PullPolicy == types.PullPolicyBuild {
		service.PullPolicy = ""
	}
	return nil
}

func (p *project) confineMounts(model *types.Project, service *types.ServiceConfig) error {
	var kept []types.ServiceVolumeConfig
	for _, mount := range service.Volumes {
		if _, relative := mount.Extensions[compose.RelativeSource]; relative {
			content, encrypted, err := p.mounted(mount.Source)
			if err != nil {
				return fmt.Errorf("%w: to mount a path of the peers, write it absolute", err)
			} else if encrypted {
				mountSecret(model, service, p.relative(mount.Source), content, types.FileReferenceConfig{Target: mount.Target})
				continue
			}
		}
		kept = append(kept, mount)
	}
	service.Volumes = kept
	return nil
}

func (p *project) confineConfigs(model *types.Project, service *types.ServiceConfig) error {
	var kept []types.ServiceConfigObjConfig
	for _, use := range service.Configs {
		config := model.Configs[use.Source]
		name := p.relative(config.File)
		content, encrypted, err := p.mounted(config.File)
		if p.hidden.within(config.Content) {
			name, content, encrypted = use.Source, []byte(config.Content), true
		}
		if err != nil {
			return fmt.Errorf("configs.%s: %w", use.Source, err)
		} else if !encrypted {
			kept = append(kept, use)
			continue
		}
		use.Target = path.Join("/", cmp.Or(use.Target, use.Source))
		mountSecret(model, service, name, content, types.FileReferenceConfig(use))
	}
	service.Configs = kept
	return nil
}

func mountSecret(model *types.Project, service *types.ServiceConfig, name string, content []byte,
	use types.FileReferenceConfig) {
	use.Source = "./" + name // no secret of the files can have this name
	model.Secrets[use.Source] = types.SecretConfig{Content: string(content)}
	service.Secrets = append(service.Secrets, types.ServiceSecretConfig(use))
}

var seccompOption = regexp.MustCompile(`^seccomp[:=](.+)`)

// confineProfile uses the file of a seccomp profile.
func (p *project) confineProfile(service types.ServiceConfig) error {
	for _, option := range service.SecurityOpt {
		match := seccompOption.FindStringSubmatch(option)
		if match == nil || match[1] == "unconfined" || match[1] == "builtin" {
			continue
		}
		if err := p.useFile(joinUnlessAbsolute(p.dir, match[1])); err != nil {
			return fmt.Errorf("security_opt: %w", err)
		}
	}
	return nil
}

func (p *project) useFile(name string) error {
	_, err := p.read(name)
	return err
}

// maxEncrypted is the size of an encrypted file whose content fits a Secret.
const maxEncrypted = 4 << 20

// mounted uses a file or directory, if it exists, and returns the content of a file that is encrypted.
func (p *project) mounted(absolute string) (content []byte, encrypted bool, _ error) {
	if absolute == "" {
		return nil, false, nil
	}
	name := p.relative(absolute)
	real, info, err := p.resolve(name)
	switch {
	case errors.Is(err, fs.ErrNotExist): // a volume that begins empty; deploying reports any other
		return nil, false, nil
	case err != nil:
		return nil, false, err
	case info.IsDir():
		return nil, false, p.mountedDirectory(real)
	}
	if p.used[real] = true; below(real, p.dir) {
		p.claims[real] = true
	}
	if !p.isEncrypted(real) {
		return nil, false, nil
	}
	in, err := p.load(real)
	return in.content, true, err
}

func (p *project) isEncrypted(real string) bool {
	if info, err := p.root.Lstat(real); err != nil || !info.Mode().IsRegular() || info.Size() > maxEncrypted {
		return false
	}
	content, err := p.root.ReadFile(real) // deploying reports one that cannot be read
	return err == nil && sops.Encrypted(content)
}

// mountedDirectory claims only what is below the project's own directory: a backup service may mount all projects.
func (p *project) mountedDirectory(dir string) error {
	p.used[dir] = true
	return fs.WalkDir(p.root.FS(), dir, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && entry.Name() == ".git":
			return fs.SkipDir
		case entry.IsDir():
			return nil
		case below(dir, p.dir):
			if p.claims[name] = true; slices.Contains(cli.DefaultFileNames, entry.Name()) {
				p.warn("%s is not a project of its own, since %s mounts it", name, p.file)
			}
		}
		if p.isEncrypted(name) {
			p.warn("%s stays encrypted in the mount of %s: mount the file itself to have it decrypted", name, shownPath(dir))
		}
		return nil
	})
}
