package sitestats

import "strconv"

// OtherStatus stands for the statuses that a row has no room for.
const OtherStatus = 0

// maxStatuses is how many different statuses a row tells apart. A site can send any of 900.
const maxStatuses = 15

// statusCounts are a row's responses by status, in the order of their first appearance.
type statusCounts []statusCount

type statusCount struct {
	status int
	n      int64
}

// name returns the key in v1.Traffic.Statuses.
func (c statusCount) name() string {
	if c.status == OtherStatus {
		return "other"
	}
	return strconv.Itoa(c.status)
}

func (c *statusCounts) add(status int, n int64) {
	for i := range *c {
		if (*c)[i].status == status {
			(*c)[i].n += n
			return
		}
	}
	if len(*c) >= maxStatuses && status != OtherStatus {
		c.add(OtherStatus, n)
		return
	}
	*c = append(*c, statusCount{status, n})
}

func (c *statusCounts) addTo(sum map[int]int64) {
	for _, count := range *c {
		sum[count.status] += count.n
	}
}
