"""Generates the modules `api` and `rpc` from the repository's protos, while pip builds."""

import tempfile
from importlib.resources import files
from pathlib import Path

from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet
from grpc_tools import protoc
from hatchling.builders.hooks.plugin.interface import BuildHookInterface

PROTOS = Path(__file__).resolve().parents[2] / "proto/proto"
PACKAGE = "meridian_client"


class GenerateApi(BuildHookInterface):
    def initialize(self, version, build_data):
        self.scratch = tempfile.TemporaryDirectory()
        descriptors = Path(self.scratch.name, "descriptors")
        output = Path(self.root if version == "editable" else self.scratch.name)

        run_protoc(
            f"--proto_path={PROTOS}",
            f"--proto_path={files('grpc_tools') / '_proto'}",
            f"--descriptor_set_out={descriptors}",
            "--include_imports",
            *map(str, sorted(PROTOS.glob("livechat/v1/*.proto"))),
        )
        merged = merge_files(FileDescriptorSet.FromString(descriptors.read_bytes()).file)
        descriptors.write_bytes(merged.SerializeToString())

        api = merged.file[-1]
        run_protoc(
            f"--descriptor_set_in={descriptors}",
            f"--python_out={output}",
            f"--pyi_out={output}",
            api.name,
        )
        (output / PACKAGE / "rpc.py").write_text("\n".join(format_methods(api)) + "\n")
        if version != "editable":
            build_data["force_include"][str(output / PACKAGE)] = PACKAGE

    def finalize(self, version, build_data, artifact_path):
        self.scratch.cleanup()


def run_protoc(*arguments):
    if protoc.main(["protoc", *arguments]) != 0:
        raise RuntimeError(f"cannot compile {PROTOS}; install from a complete clone of Meridian")


def merge_files(sources):
    """Returns Google's files, followed by the whole API as one file without custom options.

    A process can load only one buf/validate/validate.proto, and ours would clash with that of
    protovalidate. A client does not need it, because the nodes validate.
    """
    standard = [source for source in sources if source.package == "google.protobuf"]
    api = FileDescriptorProto(name=f"{PACKAGE}/api.proto", package="livechat.v1", syntax="proto3")
    api.dependency.extend(s.name for s in standard if not s.name.endswith("/descriptor.proto"))

    for source in sources:
        if source.package == api.package:
            api.message_type.extend(source.message_type)
            api.enum_type.extend(source.enum_type)
            api.service.extend(source.service)
    api.DiscardUnknownFields()
    return FileDescriptorSet(file=[*standard, api])


def format_methods(api):
    yield '"""The methods of the API, for `Client.call` and `Client.stream`. Generated."""'
    yield "from . import api_pb2 as api"
    yield "from .method import StreamMethod, UnaryMethod"

    for service in api.service:
        yield f"\nclass {service.name}:"
        for method in service.method:
            if method.client_streaming:
                continue
            kind = "StreamMethod" if method.server_streaming else "UnaryMethod"
            path = f"/{api.package}.{service.name}/{method.name}"
            types = f"{method.input_type}, {method.output_type}".replace(f".{api.package}", "api")
            yield f'    {method.name} = {kind}("{path}", {types})'
