package proxy

import (
	"encoding/base64"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/instance"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/planner"
	"github.com/egressfleet/egressfleet/internal/policy/specfield"
)

// specEdit is a pair of specs that differ in one scalar field.
type specEdit struct {
	path     string
	from, to v1.ProxySpec
}

// specEdits returns an edit for every scalar field of a ProxySpec, however deeply it is nested.
func specEdits(t *testing.T) (edits []specEdit) {
	var walk func(path []string, index []int, typ reflect.Type)
	walk = func(path []string, index []int, typ reflect.Type) {
		if typ.Kind() == reflect.Pointer {
			typ = typ.Elem()
		}
		if typ.Kind() != reflect.Struct {
			edits = append(edits, specEdit{strings.Join(path, "."), specWith(t, index, 1), specWith(t, index, 2)})
			return
		}
		for i := range typ.NumField() {
			name, _, _ := strings.Cut(typ.Field(i).Tag.Get("json"), ",")
			walk(append(path, name), append(index, i), typ.Field(i).Type)
		}
	}
	walk(nil, nil, reflect.TypeFor[v1.ProxySpec]())
	return edits
}

// specWith returns a spec in which the field at index has the nth of its sample values.
func specWith(t *testing.T, index []int, n int) v1.ProxySpec {
	s := spec
	field := reflect.ValueOf(&s).Elem()
	for _, i := range index {
		if field = field.Field(i); field.Kind() == reflect.Pointer {
			field.Set(reflect.New(field.Type().Elem()))
			field = field.Elem()
		}
	}
	switch field.Kind() {
	case reflect.String: // valid base64, for inlineBase64
		field.SetString(base64.StdEncoding.EncodeToString([]byte(strings.Repeat("abc", n))))
	case reflect.Int:
		field.SetInt(int64(n))
	case reflect.Bool:
		field.SetBool(n > 1)
	default:
		t.Fatalf("add sample values for a spec field of type %s", field.Type())
	}
	return s
}

// readSecrets sets the digests as a round does. Each cloud-init secret has its own content. All
// logins and certificates are equal, because a new reference replaces the instance even then.
func readSecrets(s *State) {
	if ref := s.Spec.CloudInit.SecretRef; ref != nil {
		s.Secret = &instance.SecretDigest{Ref: *ref, SHA256: v1.Digest([]byte(ref.Namespace + ref.Name + ref.Key))}
	}
	if ref := s.Spec.AuthRef; ref != nil {
		s.Login = &instance.LoginDigest{Ref: *ref, Digest: "login"}
	}
	if ref := s.Spec.TLS; ref != nil {
		s.TLS = &instance.CertificateDigest{Ref: *ref, Certificate: v1.Certificate{SHA256: "certificate"}}
	}
}

// createdFrom returns a proxy that has just created an instance of spec.
func createdFrom(spec v1.ProxySpec) *entity {
	e := &entity{state: State{Spec: spec}}
	readSecrets(&e.state)
	e.state.beginCreate(time.Time{})
	return e
}

func TestSpecFields_AreDeclaredAndEveryListAgrees(t *testing.T) {
	t.Parallel()
	edits := specEdits(t)
	for _, edit := range edits {
		_, declared := specfield.Lookup(edit.path)
		require.True(t, declared, "declare spec.%s in package specfield", edit.path)
	}
	for _, edit := range edits {
		t.Run(edit.path, func(t *testing.T) {
			t.Parallel()
			field, _ := specfield.Lookup(edit.path)
			require.Equal(t, field.Effect, specfield.EffectOf(edit.from, edit.to))
			checkInstanceLists(t, edit, field)
			checkRevision(t, edit, field.Effect)
		})
	}
}

func checkInstanceLists(t *testing.T, edit specEdit, field specfield.Field) {
	t.Helper()
	replaces := field.Effect == specfield.ReplacesInstance
	old, next := createdFrom(edit.from), createdFrom(edit.to)
	oldMark, nextMark := old.createInput().SpecMark, next.createInput().SpecMark

	old.state.setSpec(edit.to)
	readSecrets(&old.state)
	require.Equal(t, replaces, !old.state.matchesSpec(), "the spec hash or State.matchesSpec disagrees")

	require.Equal(t, replaces, oldMark != nextMark, "specMark disagrees")
	if replaces {
		// The sample values are not valid, which is reported after the spec has been restored.
		adopted, _ := FromMark(edit.to.Provider, testUID, "id", nextMark)
		require.Equal(t, edit.to.Redacted(), adopted.Spec, "FromMark does not restore the field")
	}

	published := v1.Proxy{Spec: edit.to}.InstanceSpec()
	require.Equal(t, field.Published, v1.Proxy{Spec: edit.from}.InstanceSpec() != published, "InstanceSpec disagrees")
	require.Equal(t, published, instance.ParseSpecMark(nextMark).InstanceSpec, "the mark and InstanceSpec disagree")
}

func checkRevision(t *testing.T, edit specEdit, effect specfield.Effect) {
	t.Helper()
	from := planner.ReportOf(v1.Proxy{Spec: edit.from}, time.Time{}).Revision
	to := planner.ReportOf(v1.Proxy{Spec: edit.to}, time.Time{}).Revision
	require.Equal(t, effect == specfield.InPlace, from.Settings != to.Settings, "revisionOf disagrees on Settings")
	// Marks do not store the fields of Check, so an adopted member has none to compare.
	require.Equal(t, effect == specfield.ReplacesMember, from.Check != to.Check, "revisionOf disagrees on Check")
	require.Equal(t, effect >= specfield.ReplacesInstance, from.Entry != to.Entry || from.Template != to.Template,
		"revisionOf disagrees on Entry and Template")
}
