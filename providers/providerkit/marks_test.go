package providerkit_test

import (
	"maps"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

var shortLabels = providerkit.MarkCodec{MaxLength: 63, Valid: regexp.MustCompile(`^[a-z0-9-]*$`).MatchString}

// Instances carry this format, so the expected labels must never change.
func TestMarkCodec_Format(t *testing.T) {
	t.Parallel()
	narrow := providerkit.MarkCodec{MaxLength: 33, Valid: shortLabels.Valid}
	req := providers.CreateRequest{UID: "u-1", Installation: "prod", Owner: "default/crawler-eu-west-1"}
	require.Equal(t, map[string]string{
		"proxy-operator-managed":      "true",
		"proxy-operator-uid":          "u-1",
		"proxy-operator-installation": "prod",
		"proxy-operator-owner":        "xf876fae170861e3f0166e414d6c6e61a",
		"proxy-operator-owner-1":      "mrswmylvnr2c6y3smf3wyzlsfvsxkllxm",
		"proxy-operator-owner-2":      "vzxiljr",
	}, narrow.Marks(req))
}

func TestMarkCodec_RoundTripsAnyValue(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	values := []string{"", "a", strings.Repeat("a", 63), strings.Repeat("a", 64), shortLabels.Value("looks like a digest")}
	for range 200 {
		value := make([]byte, random.IntN(1000))
		for i := range value {
			value[i] = byte(random.UintN(256))
		}
		values = append(values, string(value))
	}
	for _, value := range values {
		labels := shortLabels.Marks(providers.CreateRequest{UID: value, Installation: "i", Owner: "o/n", SpecMark: value})
		for key, label := range labels {
			require.True(t, shortLabels.Valid(label) && len(label) <= shortLabels.MaxLength, "%s: %q", key, label)
		}
		require.Equal(t, shortLabels.Value(value), labels[providers.MarkUID])
		inst, managed := shortLabels.Instance(labels)
		require.True(t, managed)
		require.Equal(t, providers.Instance{UID: value, Installation: "i", Owner: "o/n", SpecMark: value}, inst)
	}
}

func TestMarkCodec_DamagedMarkIsEmpty(t *testing.T) {
	t.Parallel()
	whole := shortLabels.Marks(providers.CreateRequest{UID: "u", SpecMark: strings.Repeat("{spec}", 20)})
	const key = providers.MarkSpec
	for name, damage := range map[string]func(map[string]string){
		"first part removed": func(l map[string]string) { delete(l, key+"-1") },
		"last part removed":  func(l map[string]string) { delete(l, key+"-4") },
		"parts swapped":      func(l map[string]string) { l[key+"-1"], l[key+"-2"] = l[key+"-2"], l[key+"-1"] },
		"not base32":         func(l map[string]string) { l[key+"-2"] = "0" },
	} {
		labels := maps.Clone(whole)
		damage(labels)
		inst, _ := shortLabels.Instance(labels)
		require.Equal(t, providers.Instance{UID: "u"}, inst, name)
	}
}

func TestMarkCodec_UnmarkedIsNotManaged(t *testing.T) {
	t.Parallel()
	_, managed := shortLabels.Instance(map[string]string{providers.MarkUID: "u", providers.MarkManaged: "false"})
	require.False(t, managed)
}
