package admission

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCanceler_ReachesTheCurrentAndLaterStagesOnce(t *testing.T) {
	var ran []string
	stage := func(name string) func() { return func() { ran = append(ran, name) } }
	c := &canceler{action: stage("first")}
	previous := c.onCancel(stage("second"))
	assert.Empty(t, ran)
	c.cancel()
	c.cancel()
	c.onCancel(stage("third"))
	previous()
	assert.Equal(t, []string{"second", "third", "first"}, ran)
}
