// Package projectdir makes the directory of a Compose project again from what the cluster has of it. The restore of a
// site and `compose config --write-to` use it. It also makes the console's edits in a directory that exists. It reads no
// Compose file beyond a few keys, so the daemon may link it.
package projectdir

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/api/workloads"
)

const (
	// SiteName is the ConfigMap with a project's last survey, and SiteKey its key.
	SiteName, SiteKey = "compose-site", "site.json"
	// DirectoryKey and PeerKey of the ConfigMap [compose.RecordName] say where the last `up` was typed.
	DirectoryKey, PeerKey = "directory", "peer"
	// EditedByAnnotation of the Secret [compose.FilesName] names who has changed it without being an administrator.
	// Admission sets it, and lets only an administrator remove it.
	EditedByAnnotation = "rookery.io/edited-by"
)

// Site is a part of the ConfigMap [SiteName].
type Site struct {
	Folders compose.Folders          `json:"folders"`
	Images  map[string]compose.Image `json:"images"`
}

// SiteOf is zero for any other ConfigMap, and for one that an editor has broken: `up` tells of that.
func SiteOf(record *v1.ConfigMap) (s Site) {
	if record == nil || record.Name != SiteName || json.Unmarshal([]byte(record.Data[SiteKey]), &s) != nil {
		return Site{}
	}
	return s
}

// Project is what the cluster has of a project's directory.
type Project struct {
	Name, Namespace string
	// Peer had the Directory; "": it was on no peer.
	Peer, Directory string
	// Vouched: only an administrator can have written Directory and the paths of Folders. EditedBy has changed the Files,
	// and is no administrator.
	Vouched  bool
	EditedBy string
	Files    []File
	// Lacks says of each file that is known to be missing among them why.
	Lacks   []string
	Folders []Folder

	composeFiles, profiles []string
	// storedFromDirectory: the files are stored, and are of a directory. unstored is the value of [UnstoredKey] then, and
	// fromObjects are the files in it that come back all the same.
	storedFromDirectory bool
	unstored            []byte
	fromObjects         []string
}

// Folder is a live folder.
type Folder struct {
	folder.Entry
	Source string // as the Compose files have it
	Volume string // the PersistentVolume
	InUse  bool   // by a workload: the project is up
}

// Command begins a command for the project, in its directory.
func (p Project) Command() string {
	words := []string{"rookery compose -p", p.Name}
	if !p.hasUsualFiles() {
		for _, name := range p.composeFiles {
			words = append(words, "-f", quoted(name))
		}
	}
	for _, profile := range p.profiles {
		words = append(words, "--profile", quoted(profile))
	}
	return strings.Join(words, " ")
}

// quoted is one word for a shell.
func quoted(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

// Objects are those that projects are read from, by namespace.
type Objects map[string]*namespace

type namespace struct {
	configMaps map[string]*v1.ConfigMap
	secrets    map[string]*v1.Secret
	claims     []*v1.PersistentVolumeClaim
	templates  []*v1.PodTemplateSpec // of workloads
}

// Add keeps an object if it is a ConfigMap, a Secret, a claim or a workload.
func (all Objects) Add(obj runtime.Object) {
	meta, is := obj.(metav1.Object)
	if !is {
		return
	}
	n := all[meta.GetNamespace()]
	if n == nil {
		n = &namespace{configMaps: map[string]*v1.ConfigMap{}, secrets: map[string]*v1.Secret{}}
		all[meta.GetNamespace()] = n
	}
	switch o := obj.(type) {
	case *v1.ConfigMap:
		n.configMaps[o.Name] = o
	case *v1.Secret:
		n.secrets[o.Name] = o
	case *v1.PersistentVolumeClaim:
		n.claims = append(n.claims, o)
	case *v1.Pod: // may be of an earlier version
	default:
		if template := workloads.TemplateOf(obj); template != nil {
			n.templates = append(n.templates, template)
		}
	}
}

// Projects are sorted by name.
func (all Objects) Projects() (projects []Project) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		n := all[name]
		record := n.configMaps[compose.RecordName]
		if record == nil {
			continue
		}
		p := Project{
			Name: compose.RecordedName(name, record.Data), Namespace: name,
			Peer: record.Data[PeerKey], Directory: record.Data[DirectoryKey],
		}
		// Admission lets others write the folders of a project only if it has no live ones.
		if f := SiteOf(n.configMaps[SiteName]).Folders; f.Mode == compose.LiveFolders {
			p.Peer, p.Directory, p.Vouched = cmp.Or(f.Peer, p.Peer), cmp.Or(f.Directory, p.Directory), f.Directory != ""
			p.Folders = n.folders(f)
			p.Lacks = unclaimed(f, p.Folders)
		}
		n.addFiles(&p)
		projects = append(projects, p)
	}
	return projects
}

// folders takes their paths from the record: an editor can write what the claims say.
func (n *namespace) folders(recorded compose.Folders) (all []Folder) {
	slices.SortFunc(n.claims, func(a, b *v1.PersistentVolumeClaim) int { return strings.Compare(a.Name, b.Name) })
	for _, claim := range n.claims {
		source := claim.Annotations[alias.SourceAnnotation]
		f := recorded.Sources[source]
		if source == "" || f.Top != source || f.Stays != "" || folder.StatusOf(claim).Path == "" || claim.DeletionTimestamp != nil {
			continue
		}
		inUse, writable := n.usesOf(claim.Name)
		all = append(all, Folder{
			Entry:  folder.Entry{Namespace: claim.Namespace, Claim: claim.Name, Path: f.Path, File: f.File, Writable: f.File && writable},
			Source: source, Volume: claim.Spec.VolumeName, InUse: inUse,
		})
	}
	return all
}

// unclaimed says which of the recorded folders are not among those that were found.
func unclaimed(recorded compose.Folders, found []Folder) (lacks []string) {
	for _, source := range slices.Sorted(maps.Keys(recorded.Sources)) {
		f := recorded.Sources[source]
		if f.Top == source && f.Stays == "" && !slices.ContainsFunc(found, func(one Folder) bool { return one.Source == source }) {
			lacks = append(lacks, "its live folder "+f.Path+": no claim says that it has those files")
		}
	}
	return lacks
}

func (n *namespace) usesOf(claim string) (used, written bool) {
	for _, t := range n.templates {
		for _, v := range t.Spec.Volumes {
			if claimref.Named(&v) != claim {
				continue
			}
			used = true
			for _, c := range slices.Concat(t.Spec.InitContainers, t.Spec.Containers) {
				written = written || slices.ContainsFunc(c.VolumeMounts, func(m v1.VolumeMount) bool { return m.Name == v.Name && !m.ReadOnly })
			}
		}
	}
	return used, written
}
