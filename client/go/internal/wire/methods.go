// Package wire has the protocol's messages, which generate.sh writes, and the names of its methods.
package wire

// The methods that the SDK calls. They are not generated, because generate.sh renames the protobuf package.
const (
	MethodLogIn        = "/unum.v1.Access/LogIn"
	MethodStatus       = "/unum.v1.Admin/Status"
	MethodReport       = "/unum.v1.Config/Report"
	MethodWatch        = "/unum.v1.Config/Watch"
	MethodPresence     = "/unum.v1.Ingest/Presence"
	MethodPublish      = "/unum.v1.Ingest/Publish"
	MethodRegister     = "/unum.v1.Ingest/Register"
	MethodRelease      = "/unum.v1.Ingest/Release"
	MethodFollow       = "/unum.v1.LiveQuery/Follow"
	MethodReadSettings = "/unum.v1.Settings/Read"
)
