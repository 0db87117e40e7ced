package render

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	imagename "github.com/distribution/reference"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// Images lists the images that c runs, as they are written, sorted. Charts are rendered without a cluster. If a chart
// does not render, or an image depends on what only the site knows, the error says so and the others are returned too.
func Images(c *Contents) ([]string, error) {
	found := &imageSet{images: map[string]bool{}}
	for _, o := range c.Objects {
		found.object(o, "")
	}
	options := templateOptions{hooks: []string{"install", "upgrade", "rollback", "delete"}}
	for _, release := range c.Releases {
		objects, err := templateRelease(context.Background(), release, options)
		if err != nil {
			err = fmt.Errorf("the release %s does not render without its site: %w", release.Name, err)
			found.errs = append(found.errs, err)
		}
		for _, o := range objects {
			found.object(o, " of the release "+release.Name)
		}
	}
	for _, project := range c.Projects {
		for _, name := range project.ServiceNames() {
			owner := fmt.Sprintf("the service %s of the project %s", name, project.Name)
			found.add(project.Services[name].Image, owner)
			for _, hook := range project.Services[name].PreStart {
				found.add(hook.Image, owner)
			}
		}
	}
	return slices.Sorted(maps.Keys(found.images)), c.Conceal(errors.Join(found.errs...))
}

type imageSet struct {
	images map[string]bool
	errs   []error
}

func (s *imageSet) add(value any, owner string) {
	switch image, _ := value.(string); {
	case image == "":
	case strings.Contains(image, variablePrefix):
		s.errs = append(s.errs, fmt.Errorf("the image %s of %s needs a variable", image, owner))
	case strings.Contains(image, ciphertextPrefix):
		s.errs = append(s.errs, fmt.Errorf("the image of %s is encrypted", owner))
	default:
		s.images[image] = true
	}
}

func (s *imageSet) object(o *unstructured.Unstructured, of string) {
	if o.GetKind() == "CustomResourceDefinition" {
		return
	}
	owner := o.GetKind() + " " + o.GetName() + of
	s.pods(o.Object, owner)
	// Where operators take the image of the pods that they make. A tag tells it from other things of that name.
	spec, _ := o.Object["spec"].(map[string]any)
	for _, key := range []string{"image", "imageName"} {
		text, _ := spec[key].(string)
		if name, err := imagename.ParseNormalizedNamed(text); err == nil && !imagename.IsNameOnly(name) ||
			strings.Contains(text, variablePrefix) {
			s.add(text, owner)
		}
	}
}

// pods finds pod specs at any depth, so that those in custom resources count too.
func (s *imageSet) pods(value any, owner string) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			s.pods(item, owner)
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			items, _ := value[key].([]any)
			for _, item := range items {
				switch item, _ := item.(map[string]any); key {
				case "containers", "initContainers":
					s.add(item["image"], owner)
				case "volumes":
					image, _ := item["image"].(map[string]any)
					s.add(image["reference"], owner)
				}
			}
			s.pods(value[key], owner)
		}
	}
}
