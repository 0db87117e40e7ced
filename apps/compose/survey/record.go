package survey

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/netip"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1 "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/apps/compose/images"
	"github.com/rundigitalplatform/rookery/apps/compose/projectdir"
)

const recordKey = projectdir.SiteKey

// record is the content of [projectdir.SiteName].
type record struct {
	// Machines are by the name of each peer that has answered at some time.
	Machines map[string]machine       `json:"machines,omitempty"`
	Images   map[string]images.Choice `json:"images,omitempty"`
	// Created is [compose.Site.Created].
	Created []string        `json:"created,omitempty"`
	Homes   compose.Homes   `json:"homes,omitempty"`
	Folders compose.Folders `json:"folders,omitzero"`
	// Declared is by "SERVICE IMAGE": see [Survey.Declare].
	Declared map[string]*Declared `json:"declared,omitempty"`

	stored *v1.ConfigMap // nil: there is none
}

// machine is what a peer has said. What it was never asked is no key.
type machine struct {
	Paths   map[string]*facts.File `json:"paths,omitempty"` // nil: it does not exist
	Devices map[string]bool        `json:"devices,omitempty"`
}

func (s *Survey) readRecord(ctx context.Context) error {
	stored, err := s.api.ConfigMaps(s.options.Namespace).Get(ctx, projectdir.SiteName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) { // who may not read it cannot apply the project either
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the ConfigMap %s/%s: %w", s.options.Namespace, projectdir.SiteName, err)
	}
	s.record.stored = stored
	if err := json.Unmarshal([]byte(stored.Data[recordKey]), &s.record); err != nil {
		return fmt.Errorf("read the ConfigMap %s/%s: %w; delete it, and the project's images and pins are chosen again",
			s.options.Namespace, projectdir.SiteName, err)
	}
	return nil
}

// EditFolders changes what a project has recorded of its folders, if it has a record.
func EditFolders(ctx context.Context, api corev1.CoreV1Interface, namespace string, edit func(*compose.Folders)) error {
	s := &Survey{api: api, options: Options{Namespace: namespace}}
	if err := s.readRecord(ctx); err != nil || s.record.stored == nil {
		return err
	}
	edit(&s.record.Folders)
	return s.writeRecord(ctx)
}

func (s *Survey) readPodSecurity(ctx context.Context) error {
	namespace, err := s.api.Namespaces().Get(ctx, s.options.Namespace, metav1.GetOptions{})
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the namespace %s: %w", s.options.Namespace, err)
	}
	s.Site.PodSecurity = namespace.Labels["pod-security.kubernetes.io/enforce"]
	s.Site.Gateway = namespace.Annotations[compose.GatewayAnnotation]
	s.Site.RawSockets = podoptions.AllowsRawSockets(namespace)
	return nil
}

func (s *Survey) readAPI(ctx context.Context) error {
	endpoints, err := s.api.Endpoints(metav1.NamespaceDefault).Get(ctx, "kubernetes", metav1.GetOptions{})
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return nil
	} else if err != nil {
		return fmt.Errorf("read the endpoints of the API: %w", err)
	}
	for _, subset := range endpoints.Subsets {
		for _, at := range subset.Addresses {
			if addr, err := netip.ParseAddr(at.IP); err == nil && len(subset.Ports) > 0 {
				s.Site.API = append(s.Site.API, netip.AddrPortFrom(addr, uint16(subset.Ports[0].Port)))
			}
		}
	}
	return nil
}

// Expect has the record say that these peers, by path, have a directory there. If one of them is away at the next `up`,
// its service then waits for it, and does not begin anew on another.
func (s *Survey) Expect(creates map[string]string) {
	for path, peer := range creates {
		if paths := s.record.Machines[peer].Paths; paths != nil {
			paths[path] = &facts.File{Type: fs.ModeDir}
		}
	}
}

// Save records the survey in the project's namespace, which has to exist. It writes only if something has changed.
func (s *Survey) Save(ctx context.Context) error {
	if s.record.Folders = s.Site.Folders; s.unasked == nil {
		s.record.Images = s.catalog.Choices
	} else if len(s.record.Homes)+len(s.record.Declared) == 0 {
		return nil
	}
	return s.writeRecord(ctx)
}

func (s *Survey) writeRecord(ctx context.Context) error {
	text, err := json.Marshal(s.record)
	if err != nil {
		return err
	}
	if s.record.stored != nil && s.record.stored.Data[recordKey] == string(text) {
		return nil
	}
	all := s.api.ConfigMaps(s.options.Namespace)
	next := &v1.ConfigMap{Data: map[string]string{recordKey: string(text)}}
	if s.record.stored == nil {
		next.Name = projectdir.SiteName
		next, err = all.Create(ctx, next, metav1.CreateOptions{})
	} else {
		next.ObjectMeta = s.record.stored.ObjectMeta
		next, err = all.Update(ctx, next, metav1.UpdateOptions{})
	}
	if apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("another command has changed the project %s meanwhile: run this again", s.options.Namespace)
	}
	if err != nil {
		return fmt.Errorf("write the ConfigMap %s/%s: %w", s.options.Namespace, projectdir.SiteName, err)
	}
	s.record.stored = next
	return nil
}

// login returns the content of an image's imagePullSecret: this machine's login, or else what the Secret has already.
// It is nil if there is neither.
func (s *Survey) login(ctx context.Context, image compose.Image) ([]byte, error) {
	login, unread := s.catalog.LoginOf(image)
	if login != nil {
		return login, nil
	}
	secret, err := s.api.Secrets(s.options.Namespace).Get(ctx, image.Login, metav1.GetOptions{})
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return nil, unread
	}
	if err != nil {
		return nil, fmt.Errorf("read the Secret %s/%s: %w", s.options.Namespace, image.Login, err)
	}
	return secret.Data[v1.DockerConfigJsonKey], nil
}

// Folders returns those that a project's last `up` has recorded.
func Folders(ctx context.Context, api corev1.CoreV1Interface, namespace string) (compose.Folders, error) {
	s := &Survey{api: api, options: Options{Namespace: namespace}}
	err := s.readRecord(ctx)
	return s.record.Folders, err
}
