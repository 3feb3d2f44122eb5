package kubernetes

import (
	"cmp"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// These keys use the reserved prefix, so user labels and podTemplate cannot override them.
const (
	labelProvider       = providers.MarkPrefix + "provider" // selected by the NetworkPolicy
	annotationConf      = providers.MarkPrefix + "squid.conf"
	annotationPasswords = providers.MarkPrefix + passwordFile
	annotationAttempt   = providers.MarkPrefix + "attempt"
)

const (
	containerName = "proxy"
	// squidUser is the UID of the "proxy" user on Debian and Ubuntu.
	squidUser = 13
	// graceSeconds is longer than squid's shutdown_lifetime.
	graceSeconds          = 10
	firstUnprivilegedPort = 1024
)

// podParams holds the inputs of buildPod.
type podParams struct {
	provider     string
	installation string
	settings     settings
	owner        metav1.OwnerReference
	req          providers.CreateRequest
}

// checkRequest validates req without calling the API.
func checkRequest(set settings, req providers.CreateRequest) error {
	if err := providerkit.CheckRequest(req); err != nil {
		return err
	}
	if problems := content.IsLabelValue(req.UID); len(problems) > 0 {
		return providerkit.Permanentf("uid: %q is not a valid label value; use up to 63 letters, digits, '-', '_' and '.'",
			req.UID)
	}
	if err := checkPlacement(set, req.Placement); err != nil {
		return err
	}
	if err := checkLogin(req.Login); err != nil {
		return err
	}
	return checkLabels(req.Labels)
}

func checkPlacement(set settings, placement providers.Placement) error {
	name := cmp.Or(placement.MachineType, defaultMachine)
	if _, ok := set.machines[name]; !ok {
		return providerkit.Permanentf("spec.placement.machineType: %q is unknown; use one of %v",
			name, sortedKeys(set.machines))
	}
	if placement.Image != "" {
		if err := checkImage("spec.placement.image", placement.Image); err != nil {
			return providerkit.WithClass(providers.ErrPermanent, err)
		}
	}
	for field, value := range map[string]string{"region": placement.Region, "zone": placement.Zone} {
		if len(content.IsLabelValue(value)) > 0 {
			return providerkit.Permanentf("spec.placement.%s: %q is not a valid node label value", field, value)
		}
	}
	return nil
}

func checkLabels(labels map[string]string) error {
	for _, key := range sortedKeys(labels) {
		switch {
		case len(content.IsLabelKey(key)) > 0:
			return providerkit.Permanentf("labels: %q is not a valid label key", key)
		case len(content.IsLabelValue(labels[key])) > 0:
			return providerkit.Permanentf("labels.%s: %q is not a valid label value", key, labels[key])
		}
	}
	return nil
}

// podRefFor depends only on the request and the configuration, so concurrent creates of one name
// conflict instead of creating duplicates.
func podRefFor(set settings, req providers.CreateRequest) podRef {
	return podRef{cmp.Or(set.machineOf(req.Placement).namespace, set.namespaces[0]), req.Name}
}

func (s settings) machineOf(placement providers.Placement) machine {
	return s.machines[cmp.Or(placement.MachineType, defaultMachine)]
}

// buildPod generates the Pod and applies podTemplate. It sets the name, owner and marks last, so
// the template cannot change them.
func buildPod(p podParams) (*corev1.Pod, error) {
	ref := podRefFor(p.settings, p.req)
	base := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{}, Annotations: map[string]string{}},
		Spec:       podSpec(p),
	}
	for key, value := range p.req.Labels {
		base.Labels[key] = value
	}
	pod, err := p.settings.template.apply(base)
	if err != nil {
		return nil, err
	}
	pod.Name = ref.name
	pod.Namespace = ref.namespace
	p.owner.Controller = new(true) // "kubectl drain" refuses a Pod that nothing would create again
	pod.OwnerReferences = []metav1.OwnerReference{p.owner}
	setMarks(pod, p)
	if !p.req.Login.IsZero() {
		pod.Annotations[annotationPasswords], err = htpasswd(p.req.Login)
	}
	return pod, err
}

func setMarks(pod *corev1.Pod, p podParams) {
	pod.Labels = mergeMaps(pod.Labels, map[string]string{
		providers.MarkManaged:      providers.MarkManagedYes,
		providers.MarkUID:          p.req.UID,
		providers.MarkInstallation: p.req.Installation,
		labelProvider:              p.provider,
	})
	pod.Annotations = mergeMaps(pod.Annotations, map[string]string{
		providers.MarkOwner: p.req.Owner,
		providers.MarkSpec:  p.req.SpecMark,
		annotationAttempt:   strconv.Itoa(p.req.Attempt),
		annotationConf:      squidConf(p.req.Port, p.settings.ranges, !p.req.Login.IsZero()),
	})
}

func mergeMaps(into, from map[string]string) map[string]string {
	if into == nil {
		into = map[string]string{}
	}
	for key, value := range from {
		into[key] = value
	}
	return into
}

func podSpec(p podParams) corev1.PodSpec {
	volumes, mounts := podVolumes(!p.req.Login.IsZero())
	port := int32(p.req.Port) //nolint:gosec // validated by checkRequest
	return corev1.PodSpec{
		RestartPolicy:                 corev1.RestartPolicyAlways,
		AutomountServiceAccountToken:  new(false),
		EnableServiceLinks:            new(false),
		TerminationGracePeriodSeconds: new(int64(graceSeconds)),
		NodeSelector:                  nodeSelector(p.req.Placement),
		SecurityContext:               podSecurity(p.req.Port),
		Volumes:                       volumes,
		Containers: []corev1.Container{{
			Name:    containerName,
			Image:   cmp.Or(p.req.Placement.Image, p.settings.image),
			Command: []string{"squid", "-N", "-d", "1", "-f", configDir + "/" + configFile},
			Ports: []corev1.ContainerPort{{
				Name: containerName, Protocol: corev1.ProtocolTCP, ContainerPort: port,
			}},
			Resources:       p.settings.machineOf(p.req.Placement).resources,
			VolumeMounts:    mounts,
			SecurityContext: containerSecurity(),
			ReadinessProbe: &corev1.Probe{
				ProbeHandler:  corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt32(port)}},
				PeriodSeconds: 2, TimeoutSeconds: 2, FailureThreshold: 3,
			},
		}},
	}
}

func nodeSelector(placement providers.Placement) map[string]string {
	selector := map[string]string{}
	if placement.Region != "" {
		selector[corev1.LabelTopologyRegion] = placement.Region
	}
	if placement.Zone != "" {
		selector[corev1.LabelTopologyZone] = placement.Zone
	}
	return selector
}

// podSecurity meets the "restricted" Pod Security Standard. The sysctl, which is on the safe
// list, lets a non-root user bind a low port.
func podSecurity(port int) *corev1.PodSecurityContext {
	security := &corev1.PodSecurityContext{
		RunAsNonRoot:   new(true),
		RunAsUser:      new(int64(squidUser)),
		RunAsGroup:     new(int64(squidUser)),
		FSGroup:        new(int64(squidUser)),
		SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
	}
	if port < firstUnprivilegedPort {
		security.Sysctls = []corev1.Sysctl{{Name: "net.ipv4.ip_unprivileged_port_start", Value: strconv.Itoa(port)}}
	}
	return security
}

func containerSecurity() *corev1.SecurityContext {
	return &corev1.SecurityContext{
		AllowPrivilegeEscalation: new(false),
		ReadOnlyRootFilesystem:   new(true),
		RunAsNonRoot:             new(true),
		Capabilities:             &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
	}
}

// podVolumes mounts the configuration annotations. Squid is configured to write no file, because "kubectl drain"
// refuses a Pod with an emptyDir.
func podVolumes(login bool) ([]corev1.Volume, []corev1.VolumeMount) {
	files := []corev1.DownwardAPIVolumeFile{annotationFile(configFile, annotationConf)}
	if login {
		files = append(files, annotationFile(passwordFile, annotationPasswords))
	}
	volumes := []corev1.Volume{{Name: "config", VolumeSource: corev1.VolumeSource{
		DownwardAPI: &corev1.DownwardAPIVolumeSource{Items: files},
	}}}
	mounts := []corev1.VolumeMount{{Name: "config", MountPath: configDir, ReadOnly: true}}
	return volumes, mounts
}

func annotationFile(path, key string) corev1.DownwardAPIVolumeFile {
	return corev1.DownwardAPIVolumeFile{
		Path: path, FieldRef: &corev1.ObjectFieldSelector{FieldPath: "metadata.annotations['" + key + "']"},
	}
}
