package translate

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
)

func TestSMB(t *testing.T) {
	site := threePeers()
	site.Files = fstest.MapFS{"root/.smb": {Data: []byte("username=anna\r\n password=sesame, =x\ndomain=HOME\n")}}
	file := withVolumes("nas:/n") + "\nvolumes: {nas: {driver_opts: {type: cifs, device: //nas/my%%20films, o: %q}}}"
	for options, want := range map[string]string{ // source, options, and the Secret
		"username=anna,password=sesame,uid=1000, vers=3.0": "//nas/my films uid=1000,vers=3.0 map[password:sesame username:anna]",
		"user=anna,pass=,,sesame,,ü \"x\" ,,,ro":           "//nas/my films ro map[password:,sesame,ü \"x\" , username:anna]",
		"credentials=/root/.smb":                           "//nas/my films  map[domain:HOME password:sesame, =x username:anna]",
		"addr=nas.lan,guest":                               "//nas.lan/my films guest",
		"addr=192.0.2.1,username=,password=":               "//nas/my films addr=192.0.2.1",
	} {
		o := translatedAt(t, site, fmt.Sprintf(file, options))
		o.wantQuiet()
		template := o.template("a")
		v := template.Spec.Volumes[0].CSI
		got := v.VolumeAttributes["source"] + " " + v.VolumeAttributes["mountOptions"]
		if ref := v.NodePublishSecretRef; ref != nil {
			got += fmt.Sprintf(" %s", objectOf[*v1.Secret](o, ref.Name).Data)
		}
		if text, err := json.Marshal(template); got != want || err != nil || strings.Contains(string(text), "sesame") {
			t.Errorf("%s: got %s, want %s, in %s", options, got, want, text)
		}
	}
	for options, says := range map[string]string{
		"username=anna,password=open,sesame": "write a comma in a password as two",
		"sec=krb5":                           "cannot mount SMB with the option sec",
		"credentials=/root/none":             "does not exist",
	} {
		translatedAt(t, site, fmt.Sprintf(file, options)).wantFinding(compose.Refusal, "volumes.nas.driver_opts", says)
	}
}
