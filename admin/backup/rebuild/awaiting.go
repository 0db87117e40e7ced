package rebuild

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/volume"
)

// persistentVolumes begins the store's keys of PersistentVolumes.
const persistentVolumes = "/registry/persistentvolumes/"

// awaiting is what becomes of a key when a backup begins a new cluster: a PersistentVolume whose files are in the
// backup waits for them on a peer.
func awaiting(kv *raftstore.KV, volumes []backup.Volume, peer string) (*raftstore.KV, error) {
	name, ok := strings.CutPrefix(kv.Key, persistentVolumes)
	i := slices.IndexFunc(volumes, func(v backup.Volume) bool { return v.Name == name && v.Lacks == "" })
	if !ok || i < 0 {
		return kv, nil
	}
	pv := &v1.PersistentVolume{}
	if _, _, err := scheme.Codecs.UniversalDeserializer().Decode(kv.Value, nil, pv); err != nil {
		return nil, fmt.Errorf("restore volume %s: %w", name, err)
	}
	volume.Await(pv, peer)
	metav1.SetMetaDataAnnotation(&pv.ObjectMeta, restore.ArchiveAnnotation, volumes[i].Sum)
	return replaced(kv, pv, v1.SchemeGroupVersion)
}

// replaced is a key with another object as its value.
func replaced(kv *raftstore.KV, obj runtime.Object, version schema.GroupVersion) (*raftstore.KV, error) {
	proto, ok := runtime.SerializerInfoForMediaType(scheme.Codecs.SupportedMediaTypes(), runtime.ContentTypeProtobuf)
	if !ok {
		return nil, errors.New("there is no serializer for protobuf")
	}
	var out bytes.Buffer
	if err := scheme.Codecs.EncoderForVersion(proto.Serializer, version).Encode(obj, &out); err != nil {
		return nil, fmt.Errorf("restore %s: %w", kv.Key, err)
	}
	return &raftstore.KV{Key: kv.Key, Value: out.Bytes(), CreateRevision: kv.CreateRevision, ModRevision: kv.ModRevision},
		nil
}
