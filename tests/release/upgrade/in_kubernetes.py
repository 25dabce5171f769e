"""Upgrades the pods of the last release with Helm alone, while they hold a running chat.

Usage: in_kubernetes.py OLD_PROGRAMS DIRECTORY

tests/release/deploy/pods.sh starts this beside a kubelet. DIRECTORY has that release's chart in
`meridian`, and the images old.tar and new.tar. The chat goes through the chart's service.
Between releases, both builds have the same version, and may have equal rules.
"""

import json
import os
import subprocess
import sys
import time
from pathlib import Path

from chat import Chat, TlsEndpoint
from cluster import CONFIGURATION, ROOT, eventually, run_program

CHART = ROOT / "deploy/helm/meridian"
WORK = Path(os.environ["KUBERNETES_DIR"])
CERTS = WORK / "certs"
PODS = ["meridian-eu-1", "meridian-us-2", "meridian-ap-3"]
# The tag of old.tar. That of new.tar is the chart's version.
OLD_TAG = "last"
COMMAND_SECONDS_MAX = 900
VALUES = {
    "image": {"repository": "localhost/meridian"},
    # Three nodes must fit on a small machine.
    "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}},
    # Avoids elections while other programs take all processors.
    "settings": {"MERIDIAN_LEADERSHIP": "stay", "MERIDIAN_FSYNC_P999_MS": 500},
}


def run(*words, given=None):
    return run_program(*words, given=given, limit_s=COMMAND_SECONDS_MAX)


def fetch_object(*words):
    return json.loads(run("kubectl", "get", *words, "--output=json"))


def fetch_pods():
    """Returns the nodes' pods that are not being deleted, by name."""
    pods = fetch_object("pods", "--selector=app.kubernetes.io/name=meridian")["items"]
    return {
        pod["metadata"]["name"]: pod for pod in pods if "deletionTimestamp" not in pod["metadata"]
    }


def is_running(pod):
    return any(
        "running" in status["state"] for status in pod["status"].get("containerStatuses", [])
    )


def is_ready(pod):
    return any(status["ready"] for status in pod["status"].get("containerStatuses", []))


def fetch_starts():
    """Returns a set with one value for each node, which changes with each of its starts."""
    return {pod["status"]["containerStatuses"][0]["containerID"] for pod in fetch_pods().values()}


def connect(address, number=None):
    return TlsEndpoint((address, 7001), CERTS / "ana.pem", number)


def list_endpoints():
    pods = fetch_pods()
    return [connect(pods[name]["status"]["podIP"], number) for number, name in enumerate(PODS, 1)]


def run_cli(programs, *words):
    flags = [f"--endpoint=https://{list_endpoints()[0].address[0]}:7001", "--server-name=localhost"]
    flags += [f"--ca={CERTS}/ca.pem", f"--cert={CERTS}/ana.pem", f"--key={CERTS}/ana.key"]
    return run(programs / "meridian", *words, *flags)


def create_secret(name, certificate):
    files = {"tls.crt": f"{certificate}.pem", "tls.key": f"{certificate}.key", "ca.crt": "ca.pem"}
    flags = [f"--from-file={key}={CERTS / file}" for key, file in files.items()]
    run("kubectl", "create", "secret", "generic", name, *flags)


def create_volume(name):
    path = WORK / name
    path.mkdir()
    machine = {"key": "kubernetes.io/hostname", "operator": "Exists"}
    spec = {
        "capacity": {"storage": "20Gi"},
        "accessModes": ["ReadWriteOnce"],
        "local": {"path": str(path)},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [machine]}]}},
    }
    volume = {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": name},
        "spec": spec,
    }
    run("kubectl", "create", "--filename=-", given=json.dumps(volume))


def install_release(programs, directory):
    """Follows the deployment guide, without the operator's secret, which only upgrades need."""
    for image in ("old.tar", "new.tar"):
        run("ctr", "--namespace=k8s.io", "images", "import", directory / image)
    run("kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")

    run(programs / "meridian", "certs", "init")
    run(programs / "meridian", "certs", "client", "ana", "--role=operator")
    for number in (1, 2, 3):
        run(programs / "meridian", "certs", "node", str(number), "--address=meridian")
        create_secret(f"meridian-node-{number}", f"node-{number}")
        create_volume(f"volume-{number}")

    Path("values.yaml").write_text(json.dumps(VALUES))
    flags = ["--values=values.yaml", f"--set=image.tag={OLD_TAG}"]
    run("helm", "install", "meridian", directory / "meridian", *flags)
    eventually("the pods run", lambda: sum(map(is_running, fetch_pods().values())) == len(PODS))

    members = [f"--member={pod[-1]}={pod.split('-')[1]}@{pod}.meridian-nodes:7101" for pod in PODS]
    eventually("the cluster forms", lambda: run_cli(programs, "cluster", "init", *members))
    wait_ready()
    Path("config.yaml").write_text(json.dumps(CONFIGURATION))
    run_cli(programs, "apply", "--file=config.yaml", "--yes")


def wait_ready():
    eventually("all pods are ready", lambda: sum(map(is_ready, fetch_pods().values())) == len(PODS))


class Helm:
    """A helm command that runs in the background."""

    def __init__(self, *words):
        self.log = WORK / "helm.txt"
        with self.log.open("w") as log:
            command = ["helm", *words, f"--timeout={COMMAND_SECONDS_MAX}s"]
            self.process = subprocess.Popen(command, stdout=log, stderr=log)

    def wait_for(self, condition):
        while not condition():
            assert self.process.poll() is None, f"helm ended early: {self.log.read_text()}"
            time.sleep(0.2)

    def finish(self):
        assert self.process.wait() == 0, self.log.read_text()
        print(indent(run("kubectl", "logs", "job/meridian-replace-pods")))


def start_upgrade(*flags):
    return Helm("upgrade", "meridian", CHART, *flags)


def indent(text):
    return "\n".join(f"    {line}" for line in text.splitlines())


def start_switch(tag, *flags):
    return start_upgrade("--reuse-values", f"--set=image.tag={tag}", *flags)


def fetch_state():
    return fetch_starts(), [item["spec"] for item in fetch_object("statefulsets")["items"]]


def assert_unchanged(helm, before, reason):
    """Checks that Helm fails, prints the reason, and changes no pod and no StatefulSet."""
    code = helm.process.wait()
    printed = helm.log.read_text()

    assert code != 0 and reason in printed, f"expected '{reason}': {printed}"
    assert fetch_state() == before, f"a refused upgrade changed something: {printed}"
    print("refused:", indent(printed), sep="\n")


def assert_refused(values, reason):
    before = fetch_state()
    assert_unchanged(start_switch(read_version(), f"--set={values}"), before, reason)


def assert_build(tag, version):
    for name, pod in fetch_pods().items():
        image = pod["spec"]["containers"][0]["image"]
        assert image.endswith(f":{tag}"), f"{name} has {image} instead of the tag {tag}"
    for endpoint in list_endpoints():
        found = endpoint.call("AdminService/GetClusterStatus", {})["version"]
        assert found == version, f"node {endpoint.number} runs {found} instead of {version}"


def check_refusals(programs):
    assert_refused("cluster=meridian", "the secret meridian-operator must hold")
    run(programs / "meridian", "certs", "client", "helm", "--role=operator")
    create_secret("meridian-operator", "helm")

    assert_refused("settings.MERIDIAN_MAX_CALLS=many", "invalid value 'many'")
    assert_refused(
        f"image.tag=missing,upgrade.imageTag={read_version()}",
        "cannot start localhost/meridian:missing",
    )


def read_version(chart=CHART):
    return run("helm", "show", "chart", chart).split("appVersion: ")[1].split()[0]


def upgrade_with_eviction(chat):
    """Evicts a pod once its StatefulSet has the new image, so it returns before its turn."""

    def has_new_image():
        template = fetch_object("statefulset", "meridian-ap")["spec"]["template"]
        return template["spec"]["containers"][0]["image"].endswith(f":{version}")

    version = read_version()
    chat.take_pause()
    helm = start_switch(version, "--wait")
    helm.wait_for(has_new_image)
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": PODS[2]}}
    path = f"/api/v1/namespaces/default/pods/{PODS[2]}/eviction"
    run("kubectl", "create", f"--raw={path}", "--filename=-", given=json.dumps(eviction))

    helm.finish()
    assert_build(version, version)
    print(f"to {version}, with {PODS[2]} evicted: the longest pause was {chat.take_pause()}")


def try_last_release(chat, programs, old_version):
    """Goes back and forth, unless a build with other rules has stored something new."""
    rules = list_endpoints()[0].call("AdminService/GetClusterStatus", {})["rules"]
    before = fetch_state()
    helm = start_switch(OLD_TAG)
    if helm.process.wait() != 0 and rules != run(programs / "meridian-node", "rules"):
        assert_unchanged(helm, before, "cannot use its data")
        return

    helm.finish()
    assert_build(OLD_TAG, old_version)
    chat.wait_exchange()

    version = read_version()
    start_switch(version).finish()
    assert_build(version, version)
    print(f"back to the last release, and forth: the longest pause was {chat.take_pause()}")


def watch_rollout(helm, is_over):
    """Checks that at most one node is down, until `is_over` returns true."""
    while not is_over():
        running = [name for name, pod in fetch_pods().items() if is_running(pod)]
        assert len(running) >= len(PODS) - 1, f"only {running} run: {helm.log.read_text()}"
        time.sleep(0.2)


def count_pods_with(variable):
    environments = (pod["spec"]["containers"][0]["env"] for pod in fetch_pods().values())
    return sum(any(entry["name"] == variable for entry in env) for env in environments)


def change_setting(chat):
    """Kills Helm and its job after the first pod, and repeats the command."""
    flags = ["--values=values.yaml", "--set=settings.MERIDIAN_LOG_JSON=true"]
    helm = start_upgrade(*flags)
    watch_rollout(
        helm, lambda: helm.process.poll() is not None or count_pods_with("MERIDIAN_LOG_JSON")
    )
    helm.process.terminate()
    helm.process.wait()
    run("kubectl", "delete", "job", "meridian-replace-pods", "--cascade=foreground")

    helm = start_upgrade(*flags)
    watch_rollout(helm, lambda: helm.process.poll() is not None)
    helm.finish()
    assert count_pods_with("MERIDIAN_LOG_JSON") == len(PODS), "a pod lacks the new setting"
    print(f"a new setting, interrupted and repeated: the longest pause was {chat.take_pause()}")


def roll_back_bad_setting(chat):
    """Sets a directory that cannot be created, which only a starting node notices."""
    revision = json.loads(run("helm", "status", "meridian", "--output=json"))["version"]
    before = fetch_starts()
    helm = start_upgrade("--reuse-values", "--set=settings.MERIDIAN_DATA_DIR=/missing")
    assert helm.process.wait() != 0 and "/missing" in helm.log.read_text(), helm.log.read_text()
    print(indent(helm.log.read_text()))
    assert len(before & fetch_starts()) == len(PODS) - 1, "the bad setting reached a second pod"

    Helm("rollback", "meridian", str(revision)).finish()
    assert all(map(is_ready, fetch_pods().values())), "a pod is not ready after the rollback"
    print(f"a node that does not start, and a rollback: the longest pause was {chat.take_pause()}")


def upgrade_release(programs, directory):
    install_release(programs, directory)
    service = connect(fetch_object("service", "meridian")["spec"]["clusterIP"])
    chat = Chat(service)
    chat.wait_exchange()
    old_version = read_version(directory / "meridian")
    print(f"three pods of {old_version} carry a chat")

    check_refusals(programs)
    upgrade_with_eviction(chat)
    try_last_release(chat, programs, old_version)
    change_setting(chat)
    roll_back_bad_setting(chat)

    chat.check(list_endpoints())
    print(f"{len(chat.sent)} messages, none lost or doubled; the agent kept the chat")


def print_diagnosis():
    commands = [["get", "pods,jobs", "--output=wide"], ["events", "--types=Warning"]]
    for source in [*PODS, "job/meridian-check-upgrade", "job/meridian-replace-pods"]:
        commands.append(["logs", source, "--all-containers", "--prefix", "--tail=15"])
    for command in commands:
        subprocess.run(["kubectl", *command], timeout=60)


def main():
    programs, directory = (Path(argument).resolve() for argument in sys.argv[1:])
    os.chdir(WORK)
    try:
        upgrade_release(programs, directory)
    except Exception:
        print_diagnosis()
        raise


if __name__ == "__main__":
    main()
