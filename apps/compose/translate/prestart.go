package translate

import (
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
)

// initContainers makes one of each pre_start hook. It runs when the services' containers are complete, because a hook
// has their mounts and privileges.
func (t *translation) initContainers() {
	for _, s := range t.services() {
		for i, hook := range s.PreStart {
			if keys := ownKeys(hook.ContainerSpec, s.ContainerSpec); len(keys) > 0 {
				t.refuse(s.key("pre_start"), "a hook cannot have its own %s: make it a service, and depend on it with "+
					"the condition service_completed_successfully", strings.Join(keys, ", "))
				continue
			}
			name := suffixed(s.container.Name, "pre-start-"+strconv.Itoa(i+1))
			switch {
			case hook.PerReplica:
			case s.pod.kind == kindDeployment:
				s.pod.list(replica.InitAnnotation, name)
				t.note(s.key("pre_start"), "it runs before each start of the first replica, also after a failover or a reboot")
			default:
				t.note(s.key("pre_start"), "it runs before each start of a pod, also after a failover or a reboot")
			}
			t.addInitContainer(s, hook, name)
		}
	}
}

// ownKeys are those in which a hook differs from its service, and which are not kept.
func ownKeys(hook, service types.ContainerSpec) (keys []string) {
	kept := []string{"-", "image", "command", "entrypoint", "environment", "env_file", "working_dir", "user"}
	own, inherited := reflect.ValueOf(hook), reflect.ValueOf(service)
	for i := range own.NumField() {
		key, _, _ := strings.Cut(own.Type().Field(i).Tag.Get("yaml"), ",")
		value := own.Field(i)
		unset := value.IsZero() || (value.Kind() == reflect.Map || value.Kind() == reflect.Slice) && value.Len() == 0
		if !unset && !slices.Contains(kept, key) && !reflect.DeepEqual(value.Interface(), inherited.Field(i).Interface()) {
			keys = append(keys, key)
		}
	}
	return keys
}

func (t *translation) addInitContainer(s *service, hook types.PreStartHook, name string) {
	from := s.container.DeepCopy()
	h := &service{
		ServiceConfig: types.ServiceConfig{Name: s.Name, ContainerSpec: hook.ContainerSpec}, pod: s.pod,
		options: podoptions.Container{Process: s.options.Process},
		container: v1.Container{
			Name: name, Image: from.Image, ImagePullPolicy: from.ImagePullPolicy, WorkingDir: hook.WorkingDir,
			VolumeMounts: from.VolumeMounts, SecurityContext: from.SecurityContext, Resources: from.Resources,
		},
	}
	if hook.Image != "" && hook.Image != s.Image {
		h.container.Image = hook.Image
	}
	if hook.User != "" && hook.User != s.User {
		if err := (podoptions.Exec{User: hook.User}).Validate(); err != nil {
			t.refuse(s.key("pre_start"), "%v", err)
		}
		h.options.User = hook.User
		if security := h.container.SecurityContext; security != nil {
			security.RunAsUser, security.RunAsGroup, security.RunAsNonRoot = nil, nil, nil
		}
	}
	h.options.NoEntrypoint = false
	t.setCommand(h)
	t.setEnvironment(h)
	s.pod.template.Spec.InitContainers = append(s.pod.template.Spec.InitContainers, h.container)
	if s.pod.options.Containers == nil {
		s.pod.options.Containers = map[string]*podoptions.Container{}
	}
	s.pod.options.Containers[name] = &h.options
}
