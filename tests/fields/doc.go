// Package fields checks that every field of the API's reads reaches the users of JSON and of the Go client,
// or is listed with a reason. It has nothing but tests. Python's is sdk/python/tests/test_read_fields.py.
package fields
