package volume

import (
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// AwaitsFiles is the [AwaitsAnnotation] of a volume that has not got any of its files yet. Another value is when somebody began
// to put them there: what there is may be a part.
const AwaitsFiles = "files"

// Await has a volume of ours, whose files are lost, wait for them: no pod gets it, it is not copied, and no empty one takes its
// place, until [Filled]. Until then its home can change, and the pods of a local one may be anywhere.
func Await(pv *v1.PersistentVolume, home string) {
	for _, lost := range []string{MadeAnnotation, CopiesAnnotation, TargetAnnotation, FromAnnotation, SourceAnnotation,
		StateAnnotation, PromoteAnnotation, RestoreAnnotation, UnattendedAnnotation, abandonedAnnotation, ImportAnnotation} {
		delete(pv.Annotations, lost)
	}
	metav1.SetMetaDataAnnotation(&pv.ObjectMeta, AwaitsAnnotation, AwaitsFiles)
	metav1.SetMetaDataAnnotation(&pv.ObjectMeta, HomeAnnotation, home)
	pv.Spec.NodeAffinity = nil
}

// Place gives a volume that awaits its files another home. Nobody would delete what a local one has got already.
func Place(pv *v1.PersistentVolume, home string) error {
	if Kind(pv) == KindLocal && pv.Annotations[AwaitsAnnotation] != AwaitsFiles {
		return fmt.Errorf("the volume is local, and has a part of its files on %s: fill it there", Home(pv))
	}
	begun := pv.Annotations[AwaitsAnnotation] != AwaitsFiles || AwaitsImport(pv) // whose home may be about to begin
	if former := Abandoned(pv); begun && !slices.Contains(former, Home(pv)) {
		metav1.SetMetaDataAnnotation(&pv.ObjectMeta, abandonedAnnotation, strings.Join(append(former, Home(pv)), ","))
	}
	metav1.SetMetaDataAnnotation(&pv.ObjectMeta, AwaitsAnnotation, AwaitsFiles)
	metav1.SetMetaDataAnnotation(&pv.ObjectMeta, HomeAnnotation, home)
	return nil
}

// abandonedAnnotation has [Abandoned], with commas between them.
const abandonedAnnotation = "rookery.io/volume-abandoned"

// Abandoned are the former homes of a volume that awaited its files. What they have got of these has never counted.
func Abandoned(pv *v1.PersistentVolume) []string {
	if peers := pv.Annotations[abandonedAnnotation]; peers != "" {
		return strings.Split(peers, ",")
	}
	return nil
}

// Filling notes in a volume that awaits its files when somebody began to put them into its home.
func Filling(pv *v1.PersistentVolume, now time.Time) {
	metav1.SetMetaDataAnnotation(&pv.ObjectMeta, AwaitsAnnotation, now.UTC().Format(time.RFC3339Nano))
}

// Filled makes a volume that has awaited its files one like any other.
func Filled(pv *v1.PersistentVolume) {
	if Kind(pv) == KindLocal {
		pv.Spec.NodeAffinity = only(Home(pv))
		delete(pv.Annotations, HomeAnnotation)
	}
	delete(pv.Annotations, AwaitsAnnotation)
	delete(pv.Annotations, ImportAnnotation)
	metav1.SetMetaDataAnnotation(&pv.ObjectMeta, MadeAnnotation, "true")
}

// ImportAnnotation of a claim, with the value ImportFirst, has its new volume begin with an import: see [AwaitImport].
// The PersistentVolume has it for as long as it has never had any files.
const (
	ImportAnnotation = "rookery.io/import"
	ImportFirst      = "first"
)

// AwaitImport has a new volume [Await] its first files. Unlike one that awaits a backup, it has lost nothing.
func AwaitImport(pv *v1.PersistentVolume) {
	Await(pv, Home(pv))
	metav1.SetMetaDataAnnotation(&pv.ObjectMeta, ImportAnnotation, ImportFirst)
}

// AwaitsImport tells whether a volume has never had any files, and waits for an import.
func AwaitsImport(pv *v1.PersistentVolume) bool {
	return pv.Annotations[AwaitsAnnotation] != "" && pv.Annotations[ImportAnnotation] == ImportFirst
}
