// Package everyfield makes values in which no field is zero. A test passes one through code that copies field by field,
// and so notices a new field that the code forgets.
package everyfield

import (
	"reflect"
	"time"
)

// Set returns a T whose numbers are 1, whose strings are "1", whose booleans are true, and whose times are at. Each map
// has one entry. So has each slice, unless lengths has its type.
func Set[T any](at time.Time, lengths map[reflect.Type]int) T {
	var value T
	filler{at: at, lengths: lengths}.fill(reflect.ValueOf(&value).Elem())
	return value
}

type filler struct {
	at      time.Time
	lengths map[reflect.Type]int
}

func (f filler) fill(v reflect.Value) {
	if v.Type() == reflect.TypeFor[time.Time]() {
		v.Set(reflect.ValueOf(f.at))
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			f.fill(v.Field(i))
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem())
	case reflect.Slice:
		length := max(f.lengths[v.Type()], 1)
		v.Set(reflect.MakeSlice(v.Type(), length, length))
		for i := range length {
			f.fill(v.Index(i))
		}
	case reflect.Map:
		key := reflect.New(v.Type().Key()).Elem()
		value := reflect.New(v.Type().Elem()).Elem()
		f.fill(key)
		f.fill(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.String:
		v.SetString("1")
	case reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
}
