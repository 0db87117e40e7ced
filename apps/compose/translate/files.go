package translate

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"syscall"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

const (
	// maxContent is the size of the largest file in a ConfigMap or Secret, which hold 1 MiB.
	maxContent = 1_000_000
	// contentKey is the key of the only file in such an object.
	contentKey = "content"
)

// ownership is the owner and the mode of a file in a container.
type ownership struct {
	uid, gid uint32
	mode     fs.FileMode
}

func ownershipOf(info fs.FileInfo) ownership {
	own := ownership{mode: info.Mode().Perm()}
	if stat, has := info.Sys().(*syscall.Stat_t); has {
		own.uid, own.gid = stat.Uid, stat.Gid
	}
	return own
}

// fsPath is an absolute path as the site's file system takes it.
func fsPath(name string) string { return cmp.Or(strings.TrimPrefix(path.Clean(name), "/"), ".") }

func (t *translation) stat(name string) (fs.FileInfo, error) {
	if t.site.Files == nil {
		return nil, fs.ErrNotExist
	}
	return fs.Stat(t.site.Files, fsPath(name))
}

// read returns a file that fits a Secret.
func (m *mounting) read(name string) ([]byte, ownership, error) {
	info, err := m.stat(name)
	var content []byte
	switch {
	case err != nil:
	case !info.Mode().IsRegular():
		err = errors.New("it is a socket, a pipe or a device, which cannot be copied: mount it by its absolute path")
	case info.Size() > maxContent:
		err = errors.New("it has more than 1 MB: mount it by the key volumes")
	default:
		content, err = fs.ReadFile(m.site.Files, fsPath(name))
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, ownership{}, fmt.Errorf("%s %s", name, cmp.Or(m.site.MissingAdvice, "does not exist: create it"))
	case errors.Is(err, fs.ErrPermission):
		return nil, ownership{}, fmt.Errorf("%s cannot be read by this user: run `up` as root", name)
	case err != nil:
		return nil, ownership{}, fmt.Errorf("%s: %w", name, err)
	}
	return content, ownershipOf(info), nil
}

// mountFile mounts a single file of the project's directory, which follows the next `up`.
func (m *mounting) mountFile(u user) {
	content, own, err := m.read(u.mount.Source)
	if err != nil {
		m.refuse(u.mount.key, "%v", err)
		return
	}
	m.warnOfWrites(u, own)
	name := path.Base(u.mount.Source)
	secret := own.mode&0o004 == 0 || looksSecret(name, string(content))
	u.attachFile(m.addContent(name, content, secret), secret, contentKey, own)
}

// addContent puts an immutable ConfigMap or Secret with one file into the plan. Its name changes with the content.
func (m *mounting) addContent(called string, content []byte, secret bool) (name string) {
	name = suffixed(cmp.Or(plainLabel(called), "file"), hashOf(m.plan.Namespace, strconv.FormatBool(secret), string(content)))
	if m.made[name] {
		return name
	}
	if m.made[name] = true; secret {
		m.add(&v1.Secret{ObjectMeta: m.meta(name), Immutable: new(true), Data: map[string][]byte{contentKey: content}})
	} else {
		m.add(&v1.ConfigMap{ObjectMeta: m.meta(name), Immutable: new(true), Data: map[string]string{contentKey: string(content)}})
	}
	return name
}

// attachFile mounts one key of a ConfigMap or Secret as a file.
func (u user) attachFile(object string, secret bool, key string, own ownership) {
	items := []v1.KeyToPath{{Key: key, Path: contentKey, Mode: new(int32(own.mode))}}
	source := v1.VolumeSource{Secret: &v1.SecretVolumeSource{SecretName: object, Items: items}}
	if !secret {
		reference := v1.LocalObjectReference{Name: object}
		source = v1.VolumeSource{ConfigMap: &v1.ConfigMapVolumeSource{LocalObjectReference: reference, Items: items}}
	}
	// Two files with the same content are still two, if one is written to.
	name := "file-" + hashOf(object, u.relative(), fmt.Sprint(secret, own, u.mount.ReadOnly))
	if u.attach(name, source, contentKey); !u.mount.ReadOnly || own.uid != 0 || own.gid != 0 {
		u.pod.volumeOptions(name).Copy = &podoptions.Copy{UID: own.uid, GID: own.gid}
	}
}

func (m *mounting) mountConfigs(s *service) {
	for _, use := range s.Configs {
		use.Target = path.Join("/", cmp.Or(use.Target, use.Source))
		m.mountObject(s, "configs", types.FileReferenceConfig(use), types.FileObjectConfig(m.project.Configs[use.Source]))
	}
}

func (m *mounting) mountSecrets(s *service) {
	for _, use := range s.Secrets {
		if use.Target = cmp.Or(use.Target, use.Source); !path.IsAbs(use.Target) {
			use.Target = "/run/secrets/" + use.Target
		}
		use.Target = path.Clean(use.Target)
		m.mountObject(s, "secrets", types.FileReferenceConfig(use), types.FileObjectConfig(m.project.Secrets[use.Source]))
	}
}

// mountObject mounts an entry of the top-level key configs or secrets, which is the section.
func (m *mounting) mountObject(s *service, section string, use types.FileReferenceConfig, object types.FileObjectConfig) {
	u := user{s, mount{key: s.key(section)}}
	u.mount.Target, u.mount.ReadOnly = use.Target, true
	key, secret := section+"."+use.Source, section == "secrets"
	if s.mounted(use.Target) {
		m.refuse(u.mount.key, "two things are mounted at %s: give %s another target", use.Target, use.Source)
		return
	}
	m.checkDrivers(key, object)
	content, own := []byte(object.Content), ownership{mode: 0o444}
	switch info, err := m.stat(object.File); {
	case bool(object.External):
		m.mountExternal(u, key, object.Name, secret, m.override(u, use, own))
		return
	case object.File != "" && err == nil && info.IsDir():
		if archive := m.pack(object.File); archive != nil {
			m.mountArchive(u, use.Source, archive, "")
		} else {
			m.refuse(key+".file", "the directory %s is too large or cannot be read: mount it by the key volumes", object.File)
		}
		return
	case object.File != "":
		if content, own, err = m.read(object.File); err != nil {
			m.refuse(key+".file", "%v", err)
			return
		}
	case object.Environment != "":
		value, set := m.project.Environment[object.Environment]
		if content = []byte(cmp.Or(object.Content, value)); !set && len(content) == 0 {
			m.refuse(key+".environment", "the variable %s is not set: set it, or put it into .env", object.Environment)
		}
	}
	if len(content) > maxContent {
		m.refuse(key, "it has more than 1 MB: write it to a file, and mount that by the key volumes")
	}
	secret = secret || own.mode&0o004 == 0 || looksSecret(use.Source+" "+object.Environment, string(content)) ||
		secretsOf(m.project).within(string(content), key+".content")
	u.attachFile(m.addContent(use.Source, content, secret), secret, contentKey, m.override(u, use, own))
}

func (m *mounting) checkDrivers(key string, object types.FileObjectConfig) {
	if object.Driver != "" {
		m.refuse(key+".driver", "there are no plugins for secrets: use file, environment, or external with a Secret")
	} else if len(object.DriverOpts) > 0 {
		m.warn(key+".driver_opts", "it has no effect without a driver")
	}
	if object.TemplateDriver != "" {
		m.refuse(key+".template_driver", "templates are not expanded: write the result into the file, or use content with ${VARIABLES}")
	}
}

// mountExternal mounts a ConfigMap or Secret that somebody else makes. Its key is the name that the file has for it.
func (m *mounting) mountExternal(u user, key, name string, secret bool, own ownership) {
	object, item, kind := name, name, "configmap"
	if len(validation.IsDNS1123Subdomain(object)) > 0 {
		object = dnsLabel(name)
	}
	if len(validation.IsConfigMapKey(item)) > 0 {
		item = object
	}
	if secret {
		kind = "secret generic"
	}
	m.note(key+".external", "services wait until it exists: `rookery -n %s create %s %s --from-file=%s=FILE`",
		m.plan.Namespace, kind, object, item)
	u.attachFile(object, secret, item, own)
}

// override returns the ownership with what uid, gid and mode say.
func (m *mounting) override(u user, use types.FileReferenceConfig, own ownership) ownership {
	id := func(text string, otherwise uint32) uint32 {
		if text == "" {
			return otherwise
		}
		n, err := strconv.ParseUint(text, 10, 31)
		if err != nil {
			m.refuse(u.mount.key, "uid and gid of %s must be numbers, and one is %q", use.Source, text)
		}
		return uint32(n)
	}
	if own.uid, own.gid = id(use.UID, own.uid), id(use.GID, own.gid); use.Mode != nil {
		own.mode = fs.FileMode(*use.Mode).Perm()
	}
	return own
}
