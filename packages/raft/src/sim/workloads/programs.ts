/** Runs a workload's `program` beside each node, once the node is open. */

import { submitWaitingQuery } from "../../runtime/group/waiting-reads.js";
import type { NodeHost, StateMachine } from "../../runtime/index.js";
import type { CheckedMachine } from "../checks/apply-order-checker.js";
import type { Cluster, Observer } from "../cluster.js";
import type { Clients } from "./clients.js";
import type { SimulatedNode, Workload } from "./workload.js";

export interface ProgramsOptions<Machine extends StateMachine, State> {
  readonly workload: Workload<Machine, State>;
  readonly cluster: () => Cluster<Machine>;
  readonly clients: () => Clients<Machine, State>;
  readonly timeoutMs: number;
}

export function runPrograms<Machine extends StateMachine, State>(options: ProgramsOptions<Machine, State>): Observer {
  const { workload, cluster, clients, timeoutMs } = options;
  const { program } = workload;
  if (program === undefined) return {};
  const nodeOf = (name: string, host: NodeHost<CheckedMachine<Machine>>): SimulatedNode<Machine> => ({
    node: name,
    clock: host.clock,
    status: () => host.status(),
    propose: (command, settle, onlyInTerm) => clients().proposeForProgram(host, command, settle, onlyInTerm),
    query: (consistency, query, settle) => {
      submitWaitingQuery(
        host,
        consistency,
        timeoutMs,
        ({ inner }) => query(inner),
        (_error, response) => {
          if (response !== null) settle(response.value);
        },
      );
    },
  });
  return {
    opened(name) {
      const instance = cluster().members.find((member) => member.name === name)?.instance;
      if (instance != null) program(nodeOf(name, instance.host));
    },
  };
}
