package hcloudfake

import (
	"encoding/json"
	"net/http"
	"slices"

	"golang.org/x/crypto/ssh"

	"github.com/egressfleet/egressfleet/testsuite/harness/restfake"
)

type sshKey struct {
	ID          int64             `json:"id"`
	Name        string            `json:"name"`
	Created     string            `json:"created"`
	Labels      map[string]string `json:"labels"`
	PublicKey   string            `json:"public_key"`
	Fingerprint string            `json:"fingerprint"`
}

func (s *Server) keyIndex(id int64) int {
	return slices.IndexFunc(s.keys, func(k *sshKey) bool { return k.ID == id })
}

func (s *Server) listKeys(r request) response {
	return list(s, r, "ssh_keys", slices.DeleteFunc(slices.Clone(s.keys), func(k *sshKey) bool {
		return !matches(r, k.Name, k.Labels)
	}))
}

func (s *Server) createKey(r request) response {
	k := new(sshKey)
	if json.Unmarshal(r.Payload, k) != nil {
		return badJSON()
	}
	public, _, _, _, err := ssh.ParseAuthorizedKey([]byte(k.PublicKey))
	if err != nil {
		return invalidInput("public_key", "invalid SSH key")
	}
	k.Fingerprint = ssh.FingerprintLegacyMD5(public)
	switch {
	case labelProblem(k.Labels) != "":
		return invalidInput("labels", labelProblem(k.Labels))
	case slices.ContainsFunc(s.keys, func(other *sshKey) bool { return other.Name == k.Name }):
		return nameTaken("SSH key")
	case slices.ContainsFunc(s.keys, func(other *sshKey) bool { return other.Fingerprint == k.Fingerprint }):
		return fieldError(http.StatusConflict, "uniqueness_error", "public_key", "SSH key already exists")
	}
	k.ID, k.Created, k.Labels = s.nextID(), restfake.Timestamp(s.opts.Now()), nonNil(k.Labels)
	s.keys = append(s.keys, k)
	return restfake.JSON(http.StatusCreated, object{"ssh_key": k})
}

func (s *Server) deleteKey(r request) response {
	i := s.keyIndex(r.ID())
	if i < 0 {
		return notFound("SSH key")
	}
	s.keys = slices.Delete(s.keys, i, i+1)
	return restfake.JSON(http.StatusNoContent, nil)
}
