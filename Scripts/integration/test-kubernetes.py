#!/usr/bin/env python3
"""Tests the Helm chart against a real Kubernetes API server, without running a pod.

    test-kubernetes.py BORED

Installs, upgrades and rolls back the chart under the restricted Pod Security Standard. Then runs
the commands and probes of its pods as ordinary processes, which form a fleet. Needs root. The first
run installs the Kubernetes programs from conda-forge.
"""

import base64
import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import ROOT
from lab.commands import JSON, Result, output, output_of
from lab.errors import Failure, expect
from lab.isolation import isolated
from lab.kubernetes import Cluster, Machine, Pod, attempt, pod_of
from lab.waiting import until

CHART = ROOT / "Packaging/helm/boredmesh"
PROGRAMS = ("ldd", "nsenter", "openssl")
NAMESPACE = "mesh"
API_KEY = "the-operators-key"
QUESTION = "Who are you?"
REQUIRED = [
    "--set=image=registry.example/boredmesh:1",
    "--set=node.inviteSecret.name=nodes",
    "--set=gateway.inviteSecret.name=gateway",
    "--set=gateway.apiKeySecret.name=operator",
]
IDLE = [f"--values={CHART}/values-idle.yaml"]
ON_HOST = ["--set=node.hostPath=/var/lib/bored,node.hostNetwork=true"]
MAX_UNAVAILABLE = "node.updateStrategy.rollingUpdate.maxUnavailable"
SPREAD = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "ScheduleAnyway"}
SELECTIVE_SPREAD = SPREAD | {"topologyKey": "rack", "labelSelector": {"matchLabels": {"a": "b"}}}
VOLUME = {"persistentVolumeClaim": {"claimName": "models"}}
MOUNT = {"mountPath": "/models", "readOnly": True}


def pod_values(component: str) -> list[str]:
    """Values for a component's pods, which differ from those of the other component."""
    values = {
        "podLabels": {"example.org/team": component, "billed": "true"},
        "priorityClassName": f"{component}-class",
        "topologySpreadConstraints": [SPREAD, SELECTIVE_SPREAD],
        "extraVolumes": [VOLUME | {"name": component}],
        "extraVolumeMounts": [MOUNT | {"name": component}],
    }
    return [f"--set-json={component}.{name}={json.dumps(value)}" for name, value in values.items()]


# Values that leave no optional part of the templates out.
EVERYTHING = [
    "--set=imagePullSecrets={registry},peers={192.0.2.7:7777},gateway.ipv6=true",
    "--set=gateway.service.type=NodePort,gateway.service.port=80,gateway.service.annotations.a=b",
    "--set=node.podDisruptionBudget.enabled=true",
    *pod_values("node"),
    *pod_values("gateway"),
    *(
        f"--set={component}.{value}"
        for component in ("node", "gateway")
        for value in (
            "storage.className=fast", "envSecrets={tokens}", "podAnnotations.a=b",
            "nodeSelector.pool=spare", "tolerations[0].operator=Exists",
            "affinity.nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].weight=1",
        )
    ),
    '--set-json=node.env={"BORED_MEMORY": 8000000000, "BORED_NO_RELAY": true, "A": "b: \\"c\\""}',
]  # fmt: skip
# Each bad value, and what its error has to mention.
BAD_VALUES = {
    "image=": "/image",
    "node.inviteSecret.name=": "/node/inviteSecret/name",
    "gateway.inviteSecret.name=": "/gateway/inviteSecret/name",
    "gateway.apiKeySecret.name=": "/gateway/apiKeySecret/name",
    "node.kind=Deployment": "/node/kind",
    "node.replicas=-1": "/node/replicas",
    "node.replica=2": "'replica' not allowed",
    "node.storage.size=50GB": "/node/storage/size",
    "node.resources.limits=null": "/node/resources",
    "node.hostPath=/var/lib/bored": "needs node.kind=DaemonSet",
    "peers={no-port}": "/peers/0",
    "gateway.replicas=2": "'replicas' not allowed",
    "gateway.service.port=70000": "/gateway/service/port",
    "node.env.BORED_JOIN=code": "Put the invite code in the Secret",
    "gateway.env.BORED_KEY=key": "Put the API key in the Secret",
    "node.env.HF_TOKEN=token": "envSecrets",
    "node.env.BORED_DATA=/tmp": "sets this option itself",
    "node.updateStrategy.type=Recreate": "/node/updateStrategy/type",
    **{f"{MAX_UNAVAILABLE}={bad}": "/maxUnavailable" for bad in (0, -1, "0%", "101%", "ten")},
    "node.podDisruptionBudget.maxUnavailable=-1": "/node/podDisruptionBudget/maxUnavailable",
    "node.podDisruptionBudget.enabled=true,node.kind=DaemonSet": "needs node.kind=StatefulSet",
    "node.priorityClassName=high,node.lowPriority=true": "needs node.lowPriority=false",
    "gateway.priorityClassName=High": "/gateway/priorityClassName",
    "node.podLabels.a=1": "/node/podLabels/a",
    r"gateway.podLabels.app\.kubernetes\.io/component=node": "selects the pods",
    "node.topologySpreadConstraints[0].maxSkew=1": "/node/topologySpreadConstraints/0",
    "node.extraVolumes[0].name=data": "the chart's name data",
    "gateway.extraVolumes[0].name=api-key": "the chart's name api-key",
    "node.extraVolumeMounts[0].name=models": "/node/extraVolumeMounts/0",
}


def expect_refusal(result: Result, *reasons: str) -> None:
    expect(result.returncode != 0, f"not refused: {result.args}")
    for reason in reasons:
        expect(reason in result.stderr, f"the refusal lacks '{reason}': {result.stderr}")


def variables(workload: JSON) -> dict[str, str | None]:
    container = workload["spec"]["template"]["spec"]["containers"][0]
    return {variable["name"]: variable.get("value") for variable in container["env"]}


def node_id(pod: Pod) -> str:
    return str(json.loads(output(pod.execute("bored", "key", "--json")))["id"])


class ChartTest:
    """The steps of the test. Each one builds on those before it."""

    def __init__(self, bored: Path, work: Path) -> None:
        self.bored, self.work = bored, work
        self.cluster = Cluster(work)
        self.machine = Machine(self.cluster, bored)
        self.secrets: list[str] = []

    def helm(self, *arguments: str | Path, namespace: str = NAMESPACE) -> str:
        result = self.cluster.try_helm(*arguments, "--namespace", namespace)
        expect("Warning" not in result.stderr, f"Helm warned: {result.stderr}")
        return output(result)

    def workload(self, name: str, kind: str = "statefulset") -> JSON:
        return self.cluster.get(NAMESPACE, kind, name)

    def add_namespace(self, name: str, standard: str) -> None:
        labels = [f"pod-security.kubernetes.io/{mode}={standard}" for mode in ("enforce", "warn")]
        self.cluster.kubectl("create", "namespace", name)
        self.cluster.kubectl("label", "namespace", name, *labels)
        self.cluster.kubectl("create", "serviceaccount", "default", "-n", name)

    def add_secret(self, name: str, key: str, line: str) -> None:
        """Stores a line with its newline, as piping it to kubectl does."""
        self.secrets.append(line.strip())
        literal = f"--from-literal={key}={line}"
        self.cluster.kubectl("create", "secret", "generic", name, "-n", NAMESPACE, literal)

    def administer(self, *arguments: str) -> str:
        """Runs `bored` on the computer that has the fleet's key."""
        return output(attempt(self.bored, *arguments, "--data", self.work / "administrator"))

    def lint_and_refuse_bad_values(self) -> None:
        for values in ([], IDLE, IDLE + ON_HOST, EVERYTHING):
            self.helm("lint", "--strict", CHART, *REQUIRED, *values)
        render = ["template", "bored", str(CHART)]
        expect_refusal(self.cluster.try_helm(*render), "/image")
        for value, reason in BAD_VALUES.items():
            expect_refusal(self.cluster.try_helm(*render, *REQUIRED, f"--set={value}"), reason)
        for name in ("1st", "a.b", "a" * 45):
            result = self.cluster.try_helm("template", name, CHART, *REQUIRED)
            expect_refusal(result, "Choose a release name")

    def start_the_api_server(self) -> None:
        self.cluster.start()
        self.add_namespace(NAMESPACE, "restricted")
        self.add_namespace("trusted", "privileged")

    def render(self, *values: str) -> dict[str, JSON]:
        """Each object's `spec` by KIND/NAME, before the API server adds or drops fields."""
        manifest = self.work / "rendered.yaml"
        manifest.write_text(self.helm("template", "bored", CHART, *REQUIRED, *values))
        form = "jsonpath={.kind}/{.metadata.name} {.spec}{'\\n'}"
        lines = self.cluster.kubectl("create", "--dry-run=client", f"-f={manifest}", "-o", form)
        objects = (line.partition(" ") for line in lines.splitlines())
        return {name: json.loads(spec) for name, _, spec in objects if spec}

    def render_the_values_of_pods(self) -> None:
        for kind in ("StatefulSet", "DaemonSet"):
            choice = f"--set=node.kind={kind}"
            plain = self.render(choice)
            rendered = self.render(choice, *pod_values("node"), *pod_values("gateway"))
            workloads = {"node": f"{kind}/bored-node", "gateway": "StatefulSet/bored-gateway"}
            for component, name in workloads.items():
                wanted = plain[name]
                labels, pod = wanted["template"]["metadata"]["labels"], wanted["template"]["spec"]
                labels |= {"example.org/team": component, "billed": "true"}
                pod["priorityClassName"] = f"{component}-class"
                own = SPREAD | {"labelSelector": wanted["selector"]}
                pod["topologySpreadConstraints"] = [own, SELECTIVE_SPREAD]
                pod.setdefault("volumes", []).append(VOLUME | {"name": component})
                pod["containers"][0]["volumeMounts"].append(MOUNT | {"name": component})
                expect(rendered[name] == wanted, f"{name} is {rendered[name]}, not {wanted}")

    def render_update_strategies(self) -> None:
        on_delete = {"type": "OnDelete", "rollingUpdate": None}
        for kind, rest in (("StatefulSet", {"partition": 0}), ("DaemonSet", {})):

            def rolling(count: int | str, rest: JSON = rest) -> JSON:
                return {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": count} | rest}

            for values, wanted in (
                ([], rolling("10%")),
                ([f"--set={MAX_UNAVAILABLE}=25%"], rolling("25%")),
                ([f"--set={MAX_UNAVAILABLE}=50"], rolling(50)),
                (["--set=node.updateStrategy.type=OnDelete"], on_delete),
                (["--set=node.updateStrategy=null,node.podDisruptionBudget=null"], None),
            ):
                spec = self.render(f"--set=node.kind={kind}", *values)[f"{kind}/bored-node"]
                found = spec.get("updateStrategy")
                expect(found == wanted, f"a {kind} with {values} has the strategy {found}")

    def render_disruption_budgets(self) -> None:
        name, value = "PodDisruptionBudget/bored-node", "--set=node.podDisruptionBudget"
        expect(name not in self.render(), "there is a budget by default")
        for values, count in (([], "10%"), ([f"{value}.maxUnavailable=2"], 2)):
            rendered = self.render(f"{value}.enabled=true", *values)
            selector = rendered["StatefulSet/bored-node"]["selector"]
            wanted = {"maxUnavailable": count, "selector": selector}
            expect(rendered.get(name) == wanted, f"the budget is {rendered.get(name)}")

    def create_a_fleet_and_its_secrets(self) -> None:
        self.administer("fleet", "new", "lab")
        self.add_secret("nodes", "invite", self.administer("fleet", "invite", "--name=nodes"))
        self.add_secret("gateway", "invite", self.administer("fleet", "invite", "--name=gateway"))
        self.add_secret("operator", "api-key", API_KEY + "\n")

    def install_upgrade_and_roll_back(self) -> None:
        self.helm("install", "bored", CHART, *REQUIRED, "--set=node.env.BORED_LAYERS=4")
        installed = self.workload("bored-node")["spec"]
        # A new version of the chart changes labels, which must not be in immutable fields.
        self.helm("package", CHART, "--version=99.0.0", f"--destination={self.work}")
        self.helm(
            "upgrade", "bored", self.work / "boredmesh-99.0.0.tgz", *REQUIRED,
            "--set=image=registry.example/boredmesh:2,node.replicas=5",
        )  # fmt: skip
        expect(self.workload("bored-node")["spec"]["replicas"] == 5, "the nodes were not scaled")
        for name in ("bored-node", "bored-gateway"):
            spec = self.cluster.admit(pod_of(self.workload(name)))["spec"]
            images = {each["image"] for each in spec["initContainers"] + spec["containers"]}
            expect(images == {"registry.example/boredmesh:2"}, f"{name} has the images {images}")
        on_delete = "--set=node.updateStrategy.type=OnDelete"
        self.helm("upgrade", "bored", CHART, "--reuse-values", on_delete)
        self.helm("rollback", "bored", "1")
        expect(self.workload("bored-node")["spec"] == installed, "the rollback left changes")
        release = self.helm("get", "all", "bored")
        expect(not any(secret in release for secret in self.secrets), "the release has a secret")

    def admit_the_pods_of_other_values(self) -> None:
        longest = "a" * 44
        for component in ("node", "gateway"):
            self.cluster.kubectl("create", "priorityclass", f"{component}-class", "--value=1")
        self.helm("install", longest, CHART, *REQUIRED, *EVERYTHING)
        nodes = self.workload(f"{longest}-node")
        wanted = {"BORED_MEMORY": "8000000000", "BORED_NO_RELAY": "true", "A": 'b: "c"'}
        expect(wanted.items() <= variables(nodes).items(), f"wrong variables: {variables(nodes)}")
        self.cluster.admit(pod_of(nodes))
        self.cluster.admit(pod_of(self.workload(f"{longest}-gateway")))
        self.workload(f"{longest}-node", "poddisruptionbudget")
        self.helm("uninstall", longest)
        self.helm("install", "idle", CHART, *REQUIRED[:2], *IDLE, "--set=gateway.enabled=false")
        spec = self.cluster.admit(pod_of(self.workload("idle-node", "daemonset")))["spec"]
        expect(spec["priority"] < 0 and spec["preemptionPolicy"] == "Never", "idle nodes preempt")

    def refuse_pods_that_violate_the_standard(self) -> None:
        pod = pod_of(self.workload("bored-node"))
        pod["spec"]["containers"][0]["securityContext"]["allowPrivilegeEscalation"] = True
        expect_refusal(self.cluster.try_admit(pod), "Forbidden", "allowPrivilegeEscalation")
        self.helm("install", "host", CHART, *REQUIRED, *IDLE, *ON_HOST, namespace="trusted")
        pod = pod_of(self.cluster.get("trusted", "daemonset", "host-node"))
        self.cluster.admit(pod)
        pod["metadata"]["namespace"] = NAMESPACE
        expect_refusal(self.cluster.try_admit(pod), "Forbidden", "hostPath", "host namespaces")

    def start(self, name: str, ordinal: int = 0) -> Pod:
        return self.machine.start(pod_of(self.workload(name), ordinal))

    def wait_for_the_mesh(self) -> None:
        for pod in [self.gateway, *self.nodes]:
            pod.wait_until_started()

        def is_complete() -> bool:
            result = self.gateway.execute("bored", "health", "--json")
            nodes = json.loads(result.stdout)["nodes"] if result.returncode == 0 else []
            return {node.get("name") for node in nodes} == {pod.name for pod in self.nodes}

        until("the nodes know each other and hold all layers", is_complete, 120)
        for pod in [self.gateway, *self.nodes]:
            expect(pod.passes("livenessProbe"), f"{pod.name} fails its liveness probe")

    def form_a_mesh(self) -> None:
        self.gateway = self.start("bored-gateway")
        self.gateway.wait_until_started()
        self.nodes = [self.start("bored-node")]
        first = self.nodes[0]
        first.wait_until_started()
        until(
            "a lone node lacks layers",
            lambda: first.execute("bored", "health", "--here").returncode == 1,
        )
        expect(first.passes("livenessProbe"), "missing layers fail the liveness probe")
        self.nodes += [self.start("bored-node", ordinal) for ordinal in (1, 2)]
        self.wait_for_the_mesh()

    def chat(self, key: str) -> tuple[int, JSON]:
        """Requests a chat completion from the pod and port behind the gateway's Service."""
        service = self.cluster.get(NAMESPACE, "service", "bored-gateway")
        (pod,) = self.machine.selected(service)
        body = {"messages": [{"role": "user", "content": QUESTION}], "model": "boredling"}
        headers = {"Host": f"bored-gateway.{NAMESPACE}.svc:7777", "Authorization": f"Bearer {key}"}
        status, reply = pod.request(
            service["spec"]["ports"][0]["targetPort"], "/v1/chat/completions", headers,
            json.dumps(body | {"temperature": 0}),
        )  # fmt: skip
        return status, json.loads(reply)

    def complete_a_chat(self) -> None:
        expect(self.chat("another-key")[0] == 401, "the gateway accepts a wrong key")
        status, reply = self.chat(API_KEY)
        expect(status == 200, f"the gateway responded with {status}: {reply}")
        alone = self.administer("prompt", QUESTION, "--alone", "--temperature=0").strip()
        expect(reply["choices"][0]["message"]["content"] == alone, f"{reply} is not '{alone}'")
        helpers = [pod for pod in self.nodes if " stage " in pod.log.read_text()]
        expect(len(helpers) > 1, "the response did not pass through several nodes")

    def add_a_customer(self) -> None:
        self.customer_key = output(self.gateway.execute("bored", "api-key", "add", "acme")).strip()
        until("the customer's key works", lambda: self.chat(self.customer_key)[0] == 200)

    def apply_a_policy_and_export_vouchers(self) -> None:
        """Follows the steps in kubernetes.md."""
        policy, copy = self.work / "policy.json", self.work / "gateway.vouchers"
        terms = {"currency": "EUR", "price": "0.02", "payout": "0.014", "gateways": ["gateway"]}
        policy.write_text(json.dumps({"payment": terms}))
        peer = f"--peer={self.nodes[0].address}:7777"
        applied = self.administer("fleet", "apply", str(policy), peer)
        expect("confirmed policy 1" in applied, f"the policy did not arrive: {applied}")
        path = "/data/gateway.vouchers"

        def has_vouchers() -> bool:
            self.chat(self.customer_key)
            result = self.gateway.execute("bored", "fleet", "export", path, "--json")
            return bool(json.loads(output(result))["vouchers"])

        until("the gateway exports a voucher", has_vouchers, 120)
        copy.write_bytes(base64.b64decode(output(self.gateway.execute("base64", path))))
        self.administer("fleet", "import", str(copy))

    def replace_every_pod(self) -> None:
        """The new pods have new addresses, the nodes have a new invite code, and fsGroup has
        made all keys group-readable."""
        self.cluster.kubectl("delete", "secret", "nodes", "-n", NAMESPACE)
        self.add_secret("nodes", "invite", self.administer("fleet", "invite", "--name=renewed"))
        identities = [node_id(pod) for pod in [self.gateway, *self.nodes]]
        expect(len(set(identities)) == 4, "pods share an identity")
        self.nodes[0].delete(signal.SIGKILL)
        for pod in self.nodes[1:]:
            expect(pod.delete() == 0, f"{pod.name} did not shut down gracefully")
        self.nodes = [self.start("bored-node", ordinal) for ordinal in range(3)]
        self.wait_for_the_mesh()
        until("the gateway finds the new nodes", lambda: self.chat(API_KEY)[0] == 200, 120)
        expect(self.gateway.delete() == 0, "the gateway did not shut down gracefully")
        self.gateway = self.start("bored-gateway")
        self.gateway.wait_until_started()
        self.complete_a_chat()
        expect(self.chat(self.customer_key)[0] == 200, "the gateway lost the customer's key")
        expect([node_id(pod) for pod in [self.gateway, *self.nodes]] == identities, "a key changed")

    def fail_the_probe_of_a_stuck_node(self) -> None:
        os.kill(self.nodes[0].pid, signal.SIGSTOP)
        expect(not self.nodes[0].passes("livenessProbe"), "a stopped node passes its probe")
        os.kill(self.nodes[0].pid, signal.SIGCONT)

    def need_the_init_container(self) -> None:
        self.nodes.pop().delete()
        manifest = pod_of(self.workload("bored-node"), len(self.nodes))
        del manifest["spec"]["initContainers"]
        pod = self.machine.start(manifest)
        pod.process.wait(60)
        expect("readable by other users" in pod.log.read_text(), "fsGroup did not affect the key")

    def run_a_daemon_set_node(self) -> None:
        pod = self.machine.start(pod_of(self.workload("idle-node", "daemonset")))
        pod.wait_until_started()
        output(pod.execute("bored", "pause"))
        expect(pod.passes("livenessProbe"), "a node that is not working fails its probe")
        expect(pod.delete() == 0, f"{pod.name} did not shut down gracefully")


STEPS = (
    ChartTest.lint_and_refuse_bad_values,
    ChartTest.start_the_api_server,
    ChartTest.render_the_values_of_pods,
    ChartTest.render_update_strategies,
    ChartTest.render_disruption_budgets,
    ChartTest.create_a_fleet_and_its_secrets,
    ChartTest.install_upgrade_and_roll_back,
    ChartTest.admit_the_pods_of_other_values,
    ChartTest.refuse_pods_that_violate_the_standard,
    ChartTest.form_a_mesh,
    ChartTest.complete_a_chat,
    ChartTest.add_a_customer,
    ChartTest.apply_a_policy_and_export_vouchers,
    ChartTest.replace_every_pod,
    ChartTest.fail_the_probe_of_a_stuck_node,
    ChartTest.need_the_init_container,
    ChartTest.run_a_daemon_set_node,
)


def run_steps(bored: Path, work: Path) -> int:
    os.umask(0o022)
    test = ChartTest(bored, work)
    for step in STEPS:
        name, start = step.__name__.replace("_", " "), time.monotonic()
        try:
            step(test)
        except (Failure, OSError, subprocess.SubprocessError) as error:
            for log in sorted(work.glob("*.log")):
                print(f"--- {log.name}", *log.read_text().splitlines()[-15:], sep="\n")
            print(f"FAILED: {name}: {error}")
            return 1
        print(f"ok {time.monotonic() - start:5.1f} s  {name}", flush=True)
    return 0


def main(arguments: list[str]) -> int:
    if len(arguments) != 1 or not os.path.isfile(arguments[0]):
        print(__doc__, file=sys.stderr)
        return 64
    install = ROOT / "Scripts/setup/kubernetes-tools.sh"
    with isolated(*PROGRAMS, prepare=lambda: output_of(install)) as work:
        return run_steps(Path(arguments[0]).absolute(), work)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
