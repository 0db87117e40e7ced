package nas

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// onDeleteKey says what becomes of the directory under the reclaim policy Delete.
	onDeleteKey             = "onDelete"
	archive, remove, retain = "archive", "delete", "retain"
	// createdKey is an attribute of volumes whose directory was made for their claim. Only those are ever retired.
	createdKey = "created"
	// These are of a new directory on NFS.
	modeKey, uidKey, gidKey = "mountPermissions", "uid", "gid"
	// With -name and -namespace, these name the Secret for the pods' mounts, and the one for the leader's.
	nodeSecretKey, leaderSecretKey = "csi.storage.k8s.io/node-stage-secret", "csi.storage.k8s.io/provisioner-secret"

	// These annotations of a PersistentVolume are those of Kubernetes' external-provisioner.
	provisionedBy  = "pv.kubernetes.io/provisioned-by"
	deletionSecret = "volume.kubernetes.io/provisioner-deletion-secret"

	// What subDir may have.
	namespaceVar, claimVar, volumeVar = "${pvc.metadata.namespace}", "${pvc.metadata.name}", "${pv.metadata.name}"
	// maxClaim keeps a directory's name, with a namespace, a UID and what an archive adds, below 255 bytes.
	maxClaim = 100
)

// Order is a volume that is to be made: [Mounter.Make] makes its directory.
type Order struct {
	Volume *v1.PersistentVolume

	share    Share // with the leader's Secret
	unique   bool  // nothing else can have made a directory of that name
	mode     fs.FileMode
	modeSet  bool // the class asks for that mode
	uid, gid int  // -1: whoever the server takes root for
}

// Share is where the directory is to be.
func (o *Order) Share() Share { return o.share }

// CheckClass says why no claim of a StorageClass gets a volume; nil: they can, or the class has nothing to do with a NAS.
func CheckClass(class *storagev1.StorageClass) error {
	if own := Instead(class.Provisioner); own != "" {
		return fmt.Errorf("StorageClass %s has the provisioner %s, and Rookery runs no CSI drivers: "+
			"write %s, which takes the same parameters", class.Name, class.Provisioner, own)
	}
	if !Drives(class.Provisioner) {
		return nil
	}
	claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "namespace", Name: "claim"}}
	_, err := Provision(claim, class)
	return err
}

// Instead is the driver that takes the place of a CSI driver; "": none does.
func Instead(driver string) string {
	return map[string]string{"nfs.csi.k8s.io": NFS, "smb.csi.k8s.io": SMB}[driver]
}

// Provision orders the volume for a claim. An error is why there can be none, in the words of who wrote the claim or
// the class. Of the claim, only its namespace, name and UID get into the volume's path and Secret.
func Provision(claim *v1.PersistentVolumeClaim, class *storagev1.StorageClass) (*Order, error) {
	switch spec := claim.Spec; {
	case spec.VolumeMode != nil && *spec.VolumeMode == v1.PersistentVolumeBlock:
		return nil, errors.New("volumeMode Block is not supported: use Filesystem")
	case spec.Selector != nil:
		return nil, errors.New("a claim with a selector gets no new volume: it waits for a PersistentVolume with those labels")
	case spec.DataSource != nil || spec.DataSourceRef != nil:
		return nil, errors.New("a volume on a NAS begins empty: remove the dataSource, or use the class replicated")
	case spec.VolumeAttributesClassName != nil && *spec.VolumeAttributesClassName != "":
		return nil, errors.New("a volume on a NAS has no attributes: remove volumeAttributesClassName")
	}
	o, err := order(claim, class)
	if err != nil {
		return nil, fmt.Errorf("StorageClass %s: %w", class.Name, err)
	}
	return o, nil
}

func order(claim *v1.PersistentVolumeClaim, class *storagev1.StorageClass) (*Order, error) {
	given, name := canonical(class), "pvc-"+string(claim.UID)
	others := []string{onDeleteKey, modeKey, uidKey, gidKey}
	if class.Provisioner == SMB {
		others = []string{onDeleteKey, nodeSecretKey + "-name", nodeSecretKey + "-namespace",
			leaderSecretKey + "-name", leaderSecretKey + "-namespace"}
	}
	share, err := parse(class.Provisioner, given, class.MountOptions, others...)
	if err != nil {
		return nil, err
	}
	o := &Order{share: share, unique: share.Dir == "" || strings.Contains(share.Dir, volumeVar)}
	var dirErr error
	o.share.Dir, dirErr = directory(share.Dir, claim, name)
	mode, modeErr := number(given, modeKey, 8, 0)
	uid, uidErr := number(given, uidKey, 10, -1)
	gid, gidErr := number(given, gidKey, 10, -1)
	node, nodeErr := secret(given, nodeSecretKey, claim)
	leader, leaderErr := secret(given, leaderSecretKey, claim)
	if err := cmp.Or(dirErr, modeErr, uidErr, gidErr, nodeErr, leaderErr); err != nil {
		return nil, err
	}
	onDelete := cmp.Or(given[onDeleteKey], archive)
	if !slices.Contains([]string{archive, remove, retain}, onDelete) {
		return nil, fmt.Errorf("onDelete is %q: use %s, %s or %s", onDelete, archive, remove, retain)
	}
	o.mode, o.uid, o.gid, o.share.Secret = fileMode(cmp.Or(mode, 0o777)), uid, gid, cmp.Or(leader, node)
	o.modeSet = mode != 0

	attributes := maps.Clone(given)
	maps.DeleteFunc(attributes, func(key, _ string) bool { return slices.Contains(others, key) })
	attributes[subDirKey], attributes[onDeleteKey] = o.share.Dir, onDelete
	o.Volume = &v1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{provisionedBy: class.Provisioner}},
		Spec: v1.PersistentVolumeSpec{
			AccessModes: claim.Spec.AccessModes, VolumeMode: new(v1.PersistentVolumeFilesystem),
			Capacity:         v1.ResourceList{v1.ResourceStorage: claim.Spec.Resources.Requests[v1.ResourceStorage]},
			StorageClassName: class.Name, MountOptions: class.MountOptions,
			PersistentVolumeReclaimPolicy: *cmp.Or(class.ReclaimPolicy, new(v1.PersistentVolumeReclaimDelete)),
			PersistentVolumeSource: v1.PersistentVolumeSource{CSI: &v1.CSIPersistentVolumeSource{
				Driver: class.Provisioner, VolumeHandle: name, VolumeAttributes: attributes, NodeStageSecretRef: cmp.Or(node, leader),
			}},
			ClaimRef: &v1.ObjectReference{
				APIVersion: "v1", Kind: "PersistentVolumeClaim", Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID,
			},
			NodeAffinity: affinity(class.AllowedTopologies),
		},
	}
	if leader != nil {
		o.Volume.Annotations[deletionSecret+"-name"] = leader.Name
		o.Volume.Annotations[deletionSecret+"-namespace"] = leader.Namespace
	}
	return o, nil
}

// canonical are the parameters of a class, whose names the CSI drivers take in any case. The Secret of csi-driver-nfs is
// left out: it repeats the mount options for a deletion, and those of the volume serve here.
func canonical(class *storagev1.StorageClass) map[string]string {
	given := map[string]string{}
	for key, value := range class.Parameters {
		for _, known := range []string{serverKey, shareKey, sourceKey, subDirKey, onDeleteKey, modeKey, uidKey, gidKey} {
			if strings.EqualFold(key, known) {
				key = known
			}
		}
		if class.Provisioner != NFS || !strings.HasPrefix(key, leaderSecretKey) {
			given[key] = value
		}
	}
	return given
}

// directory expands subDir. Each claim must get a directory that no claim of another namespace can get by its name.
func directory(subDir string, claim *v1.PersistentVolumeClaim, volume string) (string, error) {
	if subDir == "" {
		return fmt.Sprintf("%s-%.*s-%s", claim.Namespace, maxClaim, claim.Name, volume), nil
	}
	dir := strings.NewReplacer(namespaceVar, claim.Namespace, claimVar, claim.Name, volumeVar, volume).Replace(subDir)
	if strings.Contains(dir, "${") {
		return "", fmt.Errorf("subDir may have only the variables %s, %s and %s", namespaceVar, claimVar, volumeVar)
	}
	before, after, _ := strings.Cut(subDir, namespaceVar+"/")
	if !strings.Contains(subDir, volumeVar) && (strings.Contains(before, "${") || !strings.Contains(after, claimVar)) {
		return "", fmt.Errorf("with the subDir %q, different claims could get one directory: use %s/%s, or add %s",
			subDir, namespaceVar, claimVar, volumeVar)
	}
	return dir, nil
}

// secret is nil if the class names none.
func secret(given map[string]string, key string, claim *v1.PersistentVolumeClaim) (*v1.SecretReference, error) {
	ref := v1.SecretReference{Name: given[key+"-name"], Namespace: given[key+"-namespace"]}
	if ref.Namespace == "${pvc.namespace}" {
		ref.Namespace = claim.Namespace
	}
	switch {
	case ref.Name == "" && ref.Namespace == "":
		return nil, nil
	case ref.Name == "" || ref.Namespace == "":
		return nil, fmt.Errorf("give both %s-name and %[1]s-namespace", key)
	case strings.Contains(ref.Name+ref.Namespace, "$"):
		return nil, fmt.Errorf("the only variable for a Secret is ${pvc.namespace}, as the value of %s-namespace", key)
	}
	return &ref, nil
}

func number(given map[string]string, key string, base, otherwise int) (int, error) {
	if given[key] == "" {
		return otherwise, nil
	}
	n, err := strconv.ParseUint(given[key], base, 31)
	if err != nil || base == 8 && n > 0o7777 {
		return 0, fmt.Errorf("%s is %q: write a number, such as \"0770\" for a mode or \"1000\" for an owner", key, given[key])
	}
	return int(n), nil
}

// fileMode is a mode of chmod(2) for a directory.
func fileMode(bits int) fs.FileMode {
	mode := fs.FileMode(bits).Perm()
	if bits&0o2000 != 0 {
		mode |= fs.ModeSetgid
	}
	if bits&0o1000 != 0 {
		mode |= fs.ModeSticky
	}
	return mode
}

// affinity keeps pods on the nodes that a class allows; nil: on any.
func affinity(allowed []v1.TopologySelectorTerm) *v1.VolumeNodeAffinity {
	if len(allowed) == 0 {
		return nil
	}
	terms := make([]v1.NodeSelectorTerm, len(allowed))
	for i, term := range allowed {
		for _, label := range term.MatchLabelExpressions {
			terms[i].MatchExpressions = append(terms[i].MatchExpressions,
				v1.NodeSelectorRequirement{Key: label.Key, Operator: v1.NodeSelectorOpIn, Values: label.Values})
		}
	}
	return &v1.VolumeNodeAffinity{Required: &v1.NodeSelector{NodeSelectorTerms: terms}}
}
