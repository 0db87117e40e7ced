package translate

import (
	"cmp"
	"path"
	"strings"

	"github.com/distribution/reference"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// fillContainer sets what a service's container runs, and with which environment and resources.
func (t *translation) fillContainer(s *service) {
	t.setImage(s)
	t.setCommand(s)
	t.hideHealthcheck(s)
	s.PostStart, s.PreStop = t.hideHooks(s, "post_start", s.PostStart), t.hideHooks(s, "pre_stop", s.PreStop)
	t.setEnvironment(s)
	t.setResources(s)
	s.container.WorkingDir, s.container.TTY, s.container.Stdin = s.WorkingDir, s.Tty, s.StdinOpen
	if s.WorkingDir != "" && !path.IsAbs(s.WorkingDir) {
		t.refuse(s.key("working_dir"), "%q is relative: write an absolute path", s.WorkingDir)
	}
}

func (t *translation) setImage(s *service) {
	known := t.site.Images[s.Name]
	s.container.Image = cmp.Or(known.Reference, compose.ImageName(t.project.Name, s.Name, s.Image))
	s.container.ImagePullPolicy = v1.PullIfNotPresent
	if _, err := reference.ParseAnyReference(s.Image); s.Image != "" && err != nil {
		t.refuse(s.key("image"), "%q is not the name of an image (%v): correct it, or set the variables in it", s.Image, err)
	}
	// A digest in the reference changes with the image already.
	if known.ID != "" && !strings.Contains(s.container.Image, "@") {
		s.pod.noteImage(s.container.Name, known.ID)
	}
}

// noteImage adds the image of a container or volume to [compose.ImagesAnnotation].
func (p *pod) noteImage(user, id string) {
	ids := p.template.Annotations[compose.ImagesAnnotation] + "," + user + "=" + id
	p.template.Annotations[compose.ImagesAnnotation] = strings.TrimPrefix(ids, ",")
}

// setCommand follows Docker's daemon: an entrypoint drops the image's CMD, an empty one drops only the image's
// ENTRYPOINT, and an empty command is the same as none.
func (t *translation) setCommand(s *service) {
	for key, words := range map[string][]string{"entrypoint": s.Entrypoint, "command": s.Command} {
		if strings.Contains(strings.Join(words, ""), "\x00") {
			t.refuse(s.key(key), "it has a NUL character, which no argument can hold")
		}
	}
	secrets := secretsOf(t.project)
	command, args := secrets.arguments(s, "entrypoint", s.Entrypoint), secrets.arguments(s, "command", s.Command)
	switch {
	case s.Entrypoint == nil || strings.Join(command, " ") != "":
		s.container.Command, s.container.Args = command, args
	case len(args) > 0:
		s.container.Command = args
	default:
		s.options.NoEntrypoint = true
	}
}

// withoutExpansion escapes words for a field in which Kubernetes would expand $(NAME).
func withoutExpansion(words []string) (escaped []string) {
	for _, word := range words {
		escaped = append(escaped, strings.ReplaceAll(word, "$", "$$"))
	}
	return escaped
}

// setHostname gives a pod the hostname of its first service. A single replica has the workload's name by default,
// because programs such as RabbitMQ find their data by the host name, and a pod's own name changes with each update.
func (t *translation) setHostname(p *pod) {
	owner, spec := p.services[0], &p.template.Spec
	for _, s := range p.services[1:] {
		if s.Hostname != "" && s.Hostname != owner.Hostname {
			t.warn(s.key("hostname"), "it runs in the pod of %s, and has that pod's host name", owner.Name)
		}
	}
	switch name := owner.Hostname; {
	case p.owner != nil: // it has that one's
	case owner.NetworkMode == "host":
		if name != "" {
			t.warn(owner.key("hostname"), "with network_mode: host, a container has the host name of its peer")
		}
	case name == "":
		if !p.several {
			spec.Hostname = p.name
		}
	case len(validation.IsDNS1123Label(name)) == 0:
		spec.Hostname = name
	case len(validation.IsDNS1123Subdomain(name)) == 0 && len(name) <= validation.DNS1123LabelMaxLength:
		spec.HostnameOverride = &name
	case podoptions.IsHostName(name) && len(name) <= podoptions.MaxHostname:
		p.options.Hostname = name
	case strings.Contains(name, "{{"):
		t.warn(owner.key("hostname"), "Swarm's templates are not filled in: the host name is the name of the pod")
	default:
		spec.Hostname = dnsLabel(name)
		t.warn(owner.key("hostname"), "a host name has at most 63 letters, digits, hyphens, underscores and dots: it is %s",
			spec.Hostname)
	}
}
