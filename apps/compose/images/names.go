package images

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// wanted is the image that a service asks for.
type wanted struct {
	// names are fully qualified. The first is that of a build, the last is what the name means in Docker. A short name
	// has two, because Podman puts what is built or loaded under it below localhost/.
	names []string
	// architecture is that of the service's platform; empty: any.
	architecture string
}

func wantedBy(project *types.Project, s types.ServiceConfig) (wanted, error) {
	text := compose.ImageName(project.Name, s.Name, s.Image)
	names, err := qualify(text)
	if err != nil {
		return wanted{}, fmt.Errorf("%q is not a valid name of an image (%w): set `image` to one", text, err)
	}
	return wanted{names: names, architecture: architectureOf(s.Platform)}, nil
}

// local begins the names of images that no registry has.
const local = "localhost/"

var imageID = regexp.MustCompile(`^(?:sha256:)?([0-9a-f]{64})$`)

// qualify returns [wanted.names].
func qualify(text string) ([]string, error) {
	if id := imageID.FindStringSubmatch(text); id != nil { // a peer takes a digest that is an ID under any name
		return []string{local + "image@sha256:" + id[1]}, nil
	}
	named, err := reference.ParseNormalizedNamed(text)
	if err != nil {
		return nil, err
	}
	full := reference.TagNameOnly(named).String()
	first, _, nested := strings.Cut(text, "/")
	if _, exact := named.(reference.Digested); exact || nested && (strings.ContainsAny(first, ".:") || first == "localhost") {
		return []string{full}, nil
	}
	return []string{local + text + strings.TrimPrefix(full[len(named.Name()):], named.String()[len(named.Name()):]), full}, nil
}

// name is what the image is called in Docker, in full.
func (w wanted) name() string { return w.names[len(w.names)-1] }

// key is the same for services that run the same image.
func (w wanted) key() string { return strings.TrimSpace(w.name() + " " + w.architecture) }

func (w wanted) hasRegistry() bool { return !strings.HasPrefix(w.name(), local) }

// repository is a full name without tag and digest.
func repository(name string) string {
	name, _, _ = strings.Cut(name, "@")
	if i := strings.LastIndexByte(name, ':'); i > strings.LastIndexByte(name, '/') {
		return name[:i]
	}
	return name
}

// architectureOf a platform such as linux/arm64/v8 is as GOARCH.
func architectureOf(platform string) string {
	architecture, _, _ := strings.Cut(strings.TrimPrefix(strings.ToLower(platform), "linux/"), "/")
	if architecture == "linux" {
		return ""
	}
	return compose.Architecture(architecture)
}

// Names returns the full names under which peers may have the images of a project, sorted.
func Names(project *types.Project) (all []string) {
	for _, s := range project.Services {
		if w, err := wantedBy(project, s); err == nil { // [Catalog.Findings] tells of the others
			all = append(all, w.names...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
