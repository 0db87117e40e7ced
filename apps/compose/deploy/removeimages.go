package deploy

import (
	"context"
	"fmt"
	"io"

	"github.com/compose-spec/compose-go/v2/types"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/images"
)

// ImageRemoval is the flag --rmi of `down`.
type ImageRemoval struct {
	// All takes also the images that the key image names. Otherwise only those of builds without that key go.
	All bool
	// Progress gets a line for each image; nil: nobody.
	Progress io.Writer
}

// DownWithImages is [Project.Down], and then removes the images of the services from the peers. An image that any
// workload of the cluster still names stays, with a note. It needs an administrator.
func (p *Project) DownWithImages(ctx context.Context, o DownOptions, r ImageRemoval) error {
	model, err := p.modelOfImages(ctx, o.Model)
	if err != nil {
		return err
	}
	if err := p.Down(ctx, o); err != nil || len(model.Services) == 0 {
		return err
	}
	users, err := p.imageUsers(ctx)
	if err != nil {
		return fmt.Errorf("the project is down, but its images stay: find out which are in use: %w", err)
	}
	found, err := p.client.Survey(ctx, model, r.Progress)
	if err != nil {
		return err
	}
	return found.Remove(ctx, o.Services, images.RemoveOptions{All: r.All, Users: users, DryRun: p.client.DryRun},
		func(image, why string) { p.note("", "the image %s stays: %s", image, why) })
}

// modelOfImages returns the model; without one, a model that has only the images of the project's containers.
func (p *Project) modelOfImages(ctx context.Context, model *types.Project) (*types.Project, error) {
	if model != nil {
		return model, nil
	}
	all, err := p.Containers(ctx, nil)
	model = &types.Project{Name: p.Name, Services: types.Services{}}
	for _, c := range all {
		service := types.ServiceConfig{Name: c.Service}
		if c.Image() == compose.ImageName(p.Name, c.Service, "") {
			service.Build = &types.BuildConfig{}
		} else {
			service.Image = c.Image()
		}
		model.Services[c.Service] = service
	}
	return model, err
}

// imageUsers is [images.RemoveOptions.Users]. ReplicaSets count, because `rollout undo` needs their images.
func (p *Project) imageUsers(ctx context.Context) (map[string]string, error) {
	apps, batch := appsv1.SchemeGroupVersion.WithResource, batchv1.SchemeGroupVersion.WithResource
	users := map[string]string{}
	for _, resource := range []schema.GroupVersionResource{ // the last that names an image is told
		v1.SchemeGroupVersion.WithResource("pods"), apps("replicasets"), batch("jobs"), batch("cronjobs"),
		apps("daemonsets"), apps("statefulsets"), apps("deployments"),
	} {
		list, err := p.dynamic.Resource(resource).List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, err
		}
		for _, o := range list.Items {
			if p.client.DryRun && o.GetNamespace() == p.Namespace { // it would have gone
				continue
			}
			eachImage(o.Object["spec"], func(image string) {
				users[image] = fmt.Sprintf("%s %s/%s", o.GetKind(), o.GetNamespace(), o.GetName())
			})
		}
	}
	return users, nil
}

// eachImage visits the images of the containers and image volumes anywhere in a spec.
func eachImage(value any, visit func(image string)) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			eachImage(item, visit)
		}
	case map[string]any:
		for key, item := range value {
			if image, is := item.(string); is && (key == "image" || key == "reference") {
				visit(image)
			}
			eachImage(item, visit)
		}
	}
}
