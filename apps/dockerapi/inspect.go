package dockerapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"path"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/kubernetes/third_party/forked/golang/expansion"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

func (s *server) inspectContainer(w http.ResponseWriter, r *http.Request, c *instance) error {
	exposed, bindings := network.PortSet{}, network.PortMap{}
	for _, p := range c.Ports {
		port, _ := network.PortFrom(p.PrivatePort, network.IPProtocol(p.Type)) // it has a protocol
		bound := bindings[port]
		if p.PublicPort != 0 {
			bound = append(bound, network.PortBinding{HostIP: p.IP, HostPort: fmt.Sprint(p.PublicPort)})
		}
		exposed[port], bindings[port] = struct{}{}, bound
	}
	found := container.InspectResponse{
		ID: c.ID, Name: "/" + c.name, Created: stamp(c.pod.CreationTimestamp), Image: c.ImageID, Platform: "linux",
		Args: []string{}, State: c.inspectState(), RestartCount: podoptions.Crashes(c.pod, c.status),
		Config: &container.Config{
			Hostname: c.hostname(), Image: c.Image, Labels: c.Labels, Env: []string{}, WorkingDir: c.spec.WorkingDir,
			Tty: c.spec.TTY, OpenStdin: c.spec.Stdin, ExposedPorts: exposed,
		},
		HostConfig: &container.HostConfig{
			NetworkMode: container.NetworkMode(c.HostConfig.NetworkMode), PortBindings: bindings, RestartPolicy: c.restartPolicy(),
			LogConfig: container.LogConfig{Type: "json-file"}, Resources: container.Resources{Memory: c.memoryLimit()},
		},
		NetworkSettings: &container.NetworkSettings{Ports: bindings, Networks: c.NetworkSettings.Networks},
	}
	var err error
	if found.Mounts, err = s.mounts(r.Context(), c); err != nil {
		return err
	}
	if err := s.addPrivate(r.Context(), c, &found); err != nil {
		return err
	}
	return send(w, found)
}

func stamp(t metav1.Time) string { return t.UTC().Format(time.RFC3339Nano) }

func (c *instance) memoryLimit() int64 { return c.spec.Resources.Limits.Memory().Value() }

// lastEnd is empty if the container has never ended in its pod.
func (c *instance) lastEnd() *v1.ContainerStateTerminated {
	return cmp.Or(c.status.State.Terminated, c.status.LastTerminationState.Terminated, &v1.ContainerStateTerminated{})
}

// lastStart is zero if it has never started there.
func (c *instance) lastStart() metav1.Time {
	if run := c.status.State.Running; run != nil {
		return run.StartedAt
	}
	return c.lastEnd().StartedAt
}

func (c *instance) inspectState() *container.State {
	state := &container.State{
		Status: c.State, Running: c.alive(), Paused: c.State == container.StatePaused, Restarting: c.State == container.StateRestarting,
		Dead: c.State == container.StateDead, OOMKilled: !c.alive() && c.lastEnd().Reason == "OOMKilled",
		ExitCode: c.state.ExitCode, StartedAt: stamp(c.lastStart()), FinishedAt: stamp(c.lastEnd().FinishedAt),
	}
	if c.state.Health != "" {
		state.Health = &container.Health{Status: c.Health.Status, Log: []*container.HealthcheckResult{}}
	}
	return state
}

func (c *instance) restartPolicy() container.RestartPolicy {
	options, _ := podoptions.Of(c.pod.Annotations) // admission has validated them
	switch own := options.Container(c.spec.Name).Restart; {
	case c.pod.Spec.RestartPolicy == v1.RestartPolicyNever:
		return container.RestartPolicy{Name: container.RestartPolicyDisabled}
	case c.pod.Spec.RestartPolicy == v1.RestartPolicyOnFailure:
		return container.RestartPolicy{Name: container.RestartPolicyOnFailure}
	case own != nil:
		return container.RestartPolicy{Name: container.RestartPolicyMode(own.Policy), MaximumRetryCount: own.MaxAttempts}
	}
	return container.RestartPolicy{Name: container.RestartPolicyAlways}
}

// mayAlso is [Caller.may] for a resource of a container's namespace. The view remembers the answer.
func (s *server) mayAlso(ctx context.Context, c *instance, verb, resource string) (bool, error) {
	key := [3]string{verb, resource, c.pod.Namespace}
	if allowed, known := c.view.rights.Load(key); known {
		return allowed.(bool), nil
	}
	allowed, err := s.cluster.may(ctx, right{Verb: verb, Resource: resource, Namespace: c.pod.Namespace})
	if err == nil {
		c.view.rights.Store(key, allowed)
	}
	return allowed, err
}

// addPrivate adds the variables and the command, into which Compose interpolates variables, for a caller who may read
// the Secrets of the container's namespace. Those of the image are not known.
func (s *server) addPrivate(ctx context.Context, c *instance, to *container.InspectResponse) error {
	if allowed, err := s.mayAlso(ctx, c, "get", "secrets"); !allowed {
		return err
	}
	values, secrets := map[string]string{}, map[string]*v1.Secret{}
	for _, variable := range c.spec.Env {
		value := expand([]string{variable.Value}, values)[0]
		if variable.ValueFrom != nil {
			from := variable.ValueFrom.SecretKeyRef
			if from == nil { // Compose writes no other
				continue
			}
			if secrets[from.Name] == nil {
				secrets[from.Name] = &v1.Secret{}
				err := s.cluster.call(ctx, http.MethodGet, "/api/v1/namespaces/"+c.pod.Namespace+"/secrets/"+from.Name, nil, secrets[from.Name])
				if err != nil && codeOf(err) != http.StatusNotFound {
					return err
				}
			}
			value = string(secrets[from.Name].Data[from.Key])
		}
		values[variable.Name], to.Config.Env = value, append(to.Config.Env, variable.Name+"="+value)
	}
	to.Config.Entrypoint, to.Config.Cmd = expand(c.spec.Command, values), expand(c.spec.Args, values)
	if all := slices.Concat(to.Config.Entrypoint, to.Config.Cmd); len(all) > 0 {
		to.Path, to.Args = all[0], all[1:]
	}
	return nil
}

// expand replaces each $(NAME) that has a value, as the container's peer does.
func expand(words []string, values map[string]string) (all []string) {
	for _, word := range words {
		all = append(all, expansion.Expand(word, expansion.MappingFuncFor(values)))
	}
	return all
}

// mounts are the container's volumes and bind mounts, for a caller who may read the claims of its namespace.
func (s *server) mounts(ctx context.Context, c *instance) ([]container.MountPoint, error) {
	all := []container.MountPoint{}
	var claims v1.PersistentVolumeClaimList
	allowed, err := s.mayAlso(ctx, c, "list", "persistentvolumeclaims")
	if allowed {
		err = s.cluster.call(ctx, http.MethodGet, "/api/v1/namespaces/"+c.pod.Namespace+"/persistentvolumeclaims", nil, &claims)
	}
	if !allowed || err != nil {
		return all, err
	}
	for _, m := range c.spec.VolumeMounts {
		if i := slices.IndexFunc(c.pod.Spec.Volumes, func(v v1.Volume) bool { return v.Name == m.Name }); i >= 0 {
			if point := c.mountOf(c.pod.Spec.Volumes[i], claims.Items); point.Type != "" {
				point.Destination, point.RW = m.MountPath, !m.ReadOnly
				if point.Type == mount.TypeBind && path.Base(m.SubPath) != compose.ClaimedFile {
					point.Source = path.Join(point.Source, m.SubPath)
				}
				all = append(all, point)
			}
		}
	}
	return all, nil
}

// mountOf is empty for a volume that Docker has no word for. A named one has no Source, since it moves between peers.
func (c *instance) mountOf(volume v1.Volume, claims []v1.PersistentVolumeClaim) container.MountPoint {
	switch {
	case volume.HostPath != nil:
		return container.MountPoint{Type: mount.TypeBind, Source: volume.HostPath.Path}
	case volume.EmptyDir != nil && volume.EmptyDir.Medium == "":
		return container.MountPoint{Type: mount.TypeVolume, Name: volume.Name, Driver: "local"}
	case volume.PersistentVolumeClaim == nil:
		return container.MountPoint{}
	}
	point := container.MountPoint{Type: mount.TypeVolume, Name: volume.PersistentVolumeClaim.ClaimName, Driver: "local"}
	if i := slices.IndexFunc(claims, func(claim v1.PersistentVolumeClaim) bool { return claim.Name == point.Name }); i >= 0 {
		switch source := claims[i].Annotations[alias.SourceAnnotation]; claims[i].Labels[alias.KindLabel] {
		case alias.Named:
			point.Name = source
		case alias.Directory, alias.File, alias.Copy:
			if !path.IsAbs(source) {
				source = path.Join(c.Labels[labelPrefix+"project.working_dir"], source)
			}
			return container.MountPoint{Type: mount.TypeBind, Source: source}
		}
	}
	return point
}
