package folder

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/egressfleet/egressfleet/activities/secrets"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
)

// NewCertificate is a certificate and the cloud-init that serves it, as new keys of the secret that
// holds the old cloud-init.
type NewCertificate struct {
	Objects                []manifest.Entry // those that use the old cloud-init
	Old                    v1.SecretRef
	Certificate, CloudInit v1.SecretRef
	Files                  []File
}

// manualSteps does what withKeyPair does.
const manualSteps = `Nothing was written. To do it by hand:
  1. Create a key and a certificate:
       openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1825 -subj /CN=proxy \
         -addext subjectAltName=DNS:` + certificateName + ` -addext basicConstraints=CA:FALSE \
         -keyout tls.key -out tls.crt
  2. Copy the cloud-init to a new file in the secrets directory, and leave the old one as it is.
  3. Make the copy write tls.crt and tls.key to /etc/squid, the key with owner root:proxy and permissions "0640".
  4. In the copy, make this Squid's only port, with your port number:
       https_port 3128 ` + tlsOptions + `
  5. Move tls.crt to another new file in the secrets directory, and delete tls.key.
  6. In ` + PoolFile + `, point tls at that file and cloudInit.secretRef at the copy, and apply both at once.`

// CreateCertificates writes a certificate for each cloud-init that the objects use. It changes no
// existing file, because instances that are yet to be replaced still depend on those. After an
// error, nothing has been written.
func CreateCertificates(store *secrets.Store, objects []manifest.Entry) ([]NewCertificate, error) {
	if store.Dir == "" {
		return nil, fmt.Errorf("%s has no secretsDir to write to; add \"secretsDir: secrets\"", SettingsFile)
	}
	all, err := groupByCloudInit(objects)
	if err != nil {
		return nil, err
	}
	var files []File
	for i := range all {
		if err := all[i].prepare(store, files); err != nil {
			return nil, err
		}
		files = append(files, all[i].Files...)
	}
	return all, writeAll("", files)
}

// groupByCloudInit skips objects without a cloud-init, whose provider configures the proxy.
func groupByCloudInit(objects []manifest.Entry) (all []NewCertificate, _ error) {
	for _, o := range objects {
		cloudInit := SpecOf(o).CloudInit
		if cloudInit.Inline != "" || cloudInit.InlineBase64 != "" {
			return nil, fmt.Errorf("%s: cloudInit is inline, where anyone who can read the spec would see the key; "+
				"move it to a file in the secrets directory, and name that in cloudInit.secretRef", o.Name())
		}
		if cloudInit.SecretRef == nil {
			continue
		}
		i := slices.IndexFunc(all, func(c NewCertificate) bool { return c.Old == *cloudInit.SecretRef })
		if i < 0 {
			i, all = len(all), append(all, NewCertificate{Old: *cloudInit.SecretRef})
		}
		all[i].Objects = append(all[i].Objects, o)
	}
	if len(all) == 0 {
		return nil, errors.New("nothing in " + PoolFile + " has a cloudInit; only proxies on VMs can serve TLS")
	}
	return all, nil
}

// SpecOf returns the spec of a Proxy, or of a Pool's members.
func SpecOf(e manifest.Entry) v1.ProxySpec {
	if e.Pool != nil {
		return e.Pool.Spec.Template.Spec
	}
	return e.Proxy.Spec
}

// prepare fills in c's references and files, whose paths differ from those of planned.
func (c *NewCertificate) prepare(store *secrets.Store, planned []File) error {
	old, err := store.Read(c.Old)
	if err != nil {
		return fmt.Errorf("%s: cloudInit.secretRef: %w", c.Objects[0].Name(), err)
	}
	pair, err := newKeyPair(time.Now())
	if err != nil {
		return err
	}
	cloudInit, err := withKeyPair(string(old), pair)
	if err != nil {
		return fmt.Errorf("cannot tell what to change in %s: %w\n%s", store.Path(c.Old), err, manualSteps)
	}
	c.chooseKeys(store, planned)
	if err := c.CloudInit.Validate(); err != nil {
		return fmt.Errorf("%s: cloudInit.secretRef.key leaves no room for a number; shorten it", c.Objects[0].Name())
	}
	c.Files = []File{
		certificateAt(store.Path(c.Certificate), pair),
		{store.Path(c.CloudInit), "a copy of " + c.Old.Key + " that serves it", cloudInit},
	}
	return nil
}

var numberedKey = regexp.MustCompile(`^(.+)-(\d{1,6})$`)

// chooseKeys gives both keys the first free number after the old key's, which is 1 if it has none.
func (c *NewCertificate) chooseKeys(store *secrets.Store, planned []File) {
	base, number := c.Old.Key, 1
	if m := numberedKey.FindStringSubmatch(base); m != nil {
		base = m[1]
		number, _ = strconv.Atoi(m[2]) // the pattern admits only small numbers
	}
	taken := func(ref v1.SecretRef) bool {
		path := store.Path(ref)
		_, err := os.Lstat(path)
		return err == nil || store.Getenv(secrets.Variable(ref)) != "" ||
			slices.ContainsFunc(planned, func(f File) bool { return f.Path == path })
	}
	c.Certificate = c.Old
	c.CloudInit = c.Old
	for {
		number++
		c.Certificate.Key, c.CloudInit.Key = fmt.Sprintf("certificate-%d", number), fmt.Sprintf("%s-%d", base, number)
		if !taken(c.Certificate) && !taken(c.CloudInit) {
			return
		}
	}
}
