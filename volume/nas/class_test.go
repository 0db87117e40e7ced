package nas

import (
	"fmt"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// classOf reads "KEY=VALUE …". The key o is a mount option, and secret stands for the long name of the nodes' Secret.
func classOf(text string) *storagev1.StorageClass {
	class := &storagev1.StorageClass{Provisioner: NFS, Parameters: map[string]string{}}
	text = strings.NewReplacer("$NS", namespaceVar, "$PVC", claimVar, "$PV", volumeVar, "secret-", nodeSecretKey+"-").Replace(text)
	for _, word := range strings.Fields(text) {
		key, value, _ := strings.Cut(word, "=")
		if key == "o" {
			class.MountOptions = append(class.MountOptions, value)
		} else if class.Parameters[key] = value; key == sourceKey {
			class.Provisioner = SMB
		}
	}
	return class
}

func claimOf(namespace, name, uid string) *v1.PersistentVolumeClaim {
	return &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name, UID: types.UID(uid)}}
}

func TestProvision(t *testing.T) {
	const nfs, smb = "server=nas share=/export ", "source=//nas/media "
	for class, want := range map[string]string{ // the helper's arguments and the Secret, or the error
		nfs:                                                "nas:/export/shop-db-pvc-1 DIR -n -o retry=0",
		"server=fd00::1 share=/ o=bg o=retry=2":            "[fd00::1]:/shop-db-pvc-1 DIR -n -o retry=2",
		nfs + "subDir=$NS/$PVC":                            "nas:/export/shop/db ",
		nfs + "subDir=/apps/$PVC-$PV":                      "nas:/export/apps/db-pvc-1 ",
		nfs + "subDir=$PVC":                                "different claims could get one directory",
		nfs + "subDir=$NS-$PVC":                            "different claims could get one directory",
		nfs + "subDir=$PVC$NS/$PVC":                        "different claims could get one directory",
		nfs + "subDir=all":                                 "different claims could get one directory",
		nfs + "subDir=$NS/$PVC/../..":                      "must be a path within the share",
		nfs + "subDir=$PV/../other":                        "must be a path within the share",
		nfs + "subDir=${pvc.annotations.x}":                "only the variables",
		nfs + "onDelete=shred":                             "use archive, delete or retain",
		nfs + "mountPermissions=999":                       "write a number",
		nfs + "path=/x":                                    `has no parameter "path"`,
		nfs + "subdir=$PV " + leaderSecretKey + "=options": "nas:/export/pvc-1 ",
		"server=-o share=/x":                               "name or address of the NFS server",
		smb:                                                "//nas/media/shop-db-pvc-1 DIR -n -o guest",
		`source=\\nas\media\films o=vers=3.0`:              "//nas/media/films/shop-db-pvc-1 DIR -n -o vers=3.0,guest",
		"source=//nas":                                     "//SERVER/SHARE",
		"source=//anna:sesame@nas/media":                   "//SERVER/SHARE",
		smb + "o=uid=1,password=sesame":                    "put username and password into a Secret",
		smb + "secret-name=a":                              "give both",
		smb + "secret-name=a secret-namespace=${pvc.namespace}": "shop/a",
		smb + "secret-name=${pvc.name} secret-namespace=nas":    "the only variable",
	} {
		order, err := Provision(claimOf("shop", "db", "1"), classOf(class))
		got := fmt.Sprint(err)
		if err == nil {
			s, err := Of(order.Volume)
			got = fmt.Sprint(strings.Join(s.arguments("DIR", login{}), " "), " ", s.secretName(), err)
		}
		if !strings.Contains(got, want) || strings.Contains(got, "sesame") {
			t.Errorf("%s: got %s, want %s", class, got, want)
		}
	}
}

func TestAPodMountsWithItsOwnSecretAndHarmlessOptions(t *testing.T) {
	for options, allowed := range map[string]bool{
		"vers=3.0,uid=1000,file_mode=0660,nobrl,addr=192.0.2.1": true, "": true,
		"credentials=/etc/x": false, "sec=krb5": false, "cruid=0": false, "multiuser": false, "suid": false, "remount": false,
	} {
		s, err := OfPod("shop", InPod("//nas/media", []string{options}, "login"))
		if (err == nil) != allowed || allowed && s.secretName() != "shop/login" {
			t.Errorf("%s: %+v, %v", options, s, err)
		}
	}
}

func TestLogin(t *testing.T) {
	for user, want := range map[string]string{
		"anna\n": "username=anna", `HOME\anna`: "username=anna,domain=HOME", "anna,uid=0": "a comma", "": "needs the keys",
	} {
		l, err := loginOf(&v1.Secret{Data: map[string][]byte{"username": []byte(user), "password": []byte("sesame \n")}})
		got := fmt.Sprint(Share{Driver: SMB}.arguments("DIR", l), err)
		if !strings.Contains(got, want) || strings.Contains(got, "sesame") || err == nil && l.password != "sesame " {
			t.Errorf("%q: got %s, want %s", user, got, want)
		}
	}
}
