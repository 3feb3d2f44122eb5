package builtin

import (
	"fmt"
	"path"
	"strings"
)

// The functions of this file are values of providertype.Type.BootLog.
//
// Their instructions avoid SSH, because a managed firewall opens only the proxy's port, and by default a VM has no key.

const cloudInitLog = "/var/log/cloud-init-output.log"

// locationOf returns the zone or the host of an ID such as zones/ZONE/instances/NAME.
func locationOf(id string) string { return path.Base(path.Dir(path.Dir(id))) }

// bootLogOnAWS takes an ID of the form REGION/NAME.INSTANCE.
func bootLogOnAWS(id string) string {
	return fmt.Sprintf("run: aws ec2 get-console-output --latest --output text --region %s --instance-id %s",
		path.Dir(id), strings.TrimPrefix(path.Ext(id), "."))
}

func bootLogOnGCP(id string) string {
	return fmt.Sprintf("run in the provider's project: gcloud compute instances get-serial-port-output %s --zone %s",
		path.Base(id), locationOf(id))
}

// bootLogOnHetzner needs a login, because Hetzner keeps no serial log. The reset goes through the QEMU guest agent of
// the image, so it works while cloud-init hangs. https://docs.hetzner.cloud/reference/cloud#server-actions
func bootLogOnHetzner(id string) string {
	return fmt.Sprintf(`open the server %s in the Hetzner Console, and choose "Rescue" and "Reset root password". `+
		"Then log in as root on the server's web console, and run: tail -40 %s", path.Base(id), cloudInitLog)
}

func bootLogOnDigitalOcean(id string) string {
	return fmt.Sprintf(`open the Droplet %s in the control panel, and choose "Reset Root Password", which e-mails one. `+
		"Then log in as root on its Recovery Console, and run: tail -40 %s", path.Base(id), cloudInitLog)
}

func bootLogOnKVM(id string) string {
	return fmt.Sprintf("run as root on the host %s, with libguestfs installed: virt-cat -d %s %s",
		locationOf(id), path.Base(id), cloudInitLog)
}

func bootLogOnKubernetes(id string) string {
	return fmt.Sprintf("run: kubectl logs --namespace %s %s", path.Dir(id), path.Base(id))
}
