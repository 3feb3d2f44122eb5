package access_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// withoutTokens lists the ways to remove the last token that a half-written file can resemble.
var withoutTokens = []string{"", "\n", "tokens:\n", "tokens:\n# - {name: crawler}\n", "# tokens:\n", "tokens: {}\n"}

func (f *fixture) lookLater() {
	f.now = f.now.Add(time.Second)
	f.Look()
}

func TestFile_EmptyListRevokesEveryToken(t *testing.T) {
	t.Parallel()
	f := newFixture(t, oneToken("scopes: [read]"))
	grant := f.Find(secret)
	f.write("tokens: []\n")
	f.lookLater()
	assert.True(t, grant.Removed())
	assert.Contains(t, f.log.String(), "has no tokens")

	f.write(oneToken("scopes: [read]"))
	f.lookLater()
	assert.NotNil(t, f.Find(secret))
}

func TestFile_RevokesLastTokenWhenFileStaysEmpty(t *testing.T) {
	t.Parallel()
	for _, text := range withoutTokens {
		f := newFixture(t, oneToken("scopes: [read]"))
		grant := f.Find(secret)
		f.write(text)
		f.lookLater()
		f.lookLater()
		assert.True(t, grant.Removed(), "%q", text)
		assert.Nil(t, f.Find(secret), "%q", text)
	}
}

func TestFile_FirstRequestLongAfterEmptyingIsRefused(t *testing.T) {
	t.Parallel()
	f := newFixture(t, oneToken("scopes: [read]"))
	f.write("tokens:\n")
	require.NoError(t, os.Chtimes(f.path, f.now, f.now))
	f.now = f.now.Add(time.Hour)
	assert.Nil(t, f.Find(secret))
}

func TestFile_KeepsTokensOfHalfWrittenFile(t *testing.T) {
	t.Parallel()
	f := newFixture(t, oneToken("scopes: [read]"))
	grant := f.Find(secret)
	for _, text := range withoutTokens {
		f.write(text)
		f.now = f.now.Add(time.Second - time.Millisecond)
		f.Look()
		require.Same(t, grant, f.Find(secret), "%q", text)
		f.write(oneToken("scopes: [read]"))
		f.lookLater()
	}
	assert.False(t, grant.Removed())
}

func TestOpen_FileWithoutTokensMatchesNoToken(t *testing.T) {
	t.Parallel()
	for _, text := range append([]string{"tokens: []\n"}, withoutTokens...) {
		f := newFixture(t, text)
		assert.Nil(t, f.Find(""))
		assert.Nil(t, f.Find(secret))
		assert.Contains(t, f.log.String(), "egressfleet token create")
	}
}
