package deploy

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// keepSentFiles lets an [Edit] do without the single files that `up` sends to services and does not store, such as a
// secret of mode 600. Each stays as the services have it, with its owner and mode.
func (u *upgrade) keepSentFiles() {
	unpacked, is := u.survey.Site.Files.(unpackedFiles)
	if u.edited == nil || !is {
		return
	}
	files := withSentFiles{unpacked, map[string]sentFile{}}
	for _, w := range u.before.workloads {
		for _, m := range w.Services {
			for _, use := range fileUses(u.model, u.model.Services[m.Service]) {
				name := strings.TrimPrefix(use.source, "/")
				if _, err := unpacked.Stat(name); !errors.Is(err, fs.ErrNotExist) {
					continue
				}
				if file, found := u.before.sentFile(w, m.Container, use); found {
					files.sent[name] = file
					u.note(servicePath(m.Service), "%s is not among the files, so the service keeps what it has at %s",
						use.source, use.target)
				}
			}
		}
	}
	u.survey.Site.Files = files
	u.survey.Site.MissingAdvice = "is not among the files in the cluster, and no service has it now. `rookery compose up` " +
		"stores no private, binary or large file: add it here, or run that in the project's directory"
}

// fileUse is a path of the project's machine that a service mounts. ownMode: the service gives it another mode.
type fileUse struct {
	source, target string
	ownMode        bool
}

func fileUses(model *types.Project, service types.ServiceConfig) (all []fileUse) {
	for _, use := range service.Secrets {
		target := cmp.Or(use.Target, use.Source)
		if !path.IsAbs(target) {
			target = "/run/secrets/" + target
		}
		all = append(all, fileUse{model.Secrets[use.Source].File, path.Clean(target), use.Mode != nil})
	}
	for _, use := range service.Configs {
		all = append(all, fileUse{model.Configs[use.Source].File, path.Join("/", cmp.Or(use.Target, use.Source)), use.Mode != nil})
	}
	for _, mount := range service.Volumes {
		if _, relative := mount.Extensions[compose.RelativeSource]; relative {
			all = append(all, fileUse{source: mount.Source, target: mount.Target})
		}
	}
	return slices.DeleteFunc(all, func(use fileUse) bool { return use.source == "" })
}

// sentKey is the key of a Secret or ConfigMap that package translate has made of one file.
const sentKey = "content"

// sentFile returns the single file that a container has at the target.
func (s *snapshot) sentFile(w *workload, container string, use fileUse) (file sentFile, found bool) {
	var name string
	for _, c := range filter(w.Template.Spec.Containers, func(c v1.Container) bool { return c.Name == container }) {
		for _, mount := range filter(c.VolumeMounts, func(m v1.VolumeMount) bool { return m.MountPath == use.target }) {
			name = mount.Name
		}
	}
	var items []v1.KeyToPath
	for _, v := range filter(w.Template.Spec.Volumes, func(v v1.Volume) bool { return v.Name == name }) {
		if v.Secret != nil {
			items, file.content = v.Secret.Items, s.sentContent(key{kindSecret, v.Secret.SecretName})
		} else if v.ConfigMap != nil {
			items, file.content, use.ownMode = v.ConfigMap.Items, s.sentContent(key{kindConfigMap, v.ConfigMap.Name}), false
		}
	}
	options, err := podoptions.Of(w.Template.Annotations)
	if err != nil || len(items) != 1 || items[0].Key != sentKey || file.content == nil {
		return file, false
	}
	if file.name, file.mode = path.Base(use.source), fs.FileMode(ptr.Deref(items[0].Mode, 0o600)); use.ownMode {
		file.mode = 0o600 // its own is not known, and what is in a Secret has to stay in one
	}
	if v := options.Volumes[name]; v != nil && v.Copy != nil {
		file.owner.Uid, file.owner.Gid = v.Copy.UID, v.Copy.GID
	}
	return file, true
}

// sentContent is nil if there is no such object, or it has no [sentKey].
func (s *snapshot) sentContent(k key) []byte {
	o := s.objects[k]
	if o == nil {
		return nil
	}
	text, has := field(o, "data", sentKey).(string)
	if !has {
		return nil
	} else if k.kind == kindConfigMap {
		return append([]byte{}, text...)
	}
	content, _ := base64.StdEncoding.DecodeString(text) // the API has encoded it
	return content
}

// withSentFiles adds files to the unpacked ones.
type withSentFiles struct {
	unpackedFiles
	sent map[string]sentFile
}

func (w withSentFiles) Open(name string) (fs.File, error) {
	if file, has := w.sent[name]; has {
		return openSentFile{file, bytes.NewReader(file.content)}, nil
	}
	return w.unpackedFiles.Open(name)
}

func (w withSentFiles) Stat(name string) (fs.FileInfo, error) {
	if file, has := w.sent[name]; has {
		return file, nil
	}
	return w.unpackedFiles.Stat(name)
}

// sentFile is its own [fs.FileInfo].
type sentFile struct {
	name    string
	content []byte
	mode    fs.FileMode
	owner   syscall.Stat_t
}

func (f sentFile) Name() string       { return f.name }
func (f sentFile) Size() int64        { return int64(len(f.content)) }
func (f sentFile) Mode() fs.FileMode  { return f.mode }
func (f sentFile) ModTime() time.Time { return time.Time{} }
func (f sentFile) IsDir() bool        { return false }
func (f sentFile) Sys() any           { return &f.owner }

type openSentFile struct {
	info sentFile
	*bytes.Reader
}

func (f openSentFile) Stat() (fs.FileInfo, error) { return f.info, nil }
func (f openSentFile) Close() error               { return nil }
