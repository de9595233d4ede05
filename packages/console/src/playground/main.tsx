import { render } from "preact";
import { Ring } from "../cluster/ring.js";
import { AppHeader, Panel } from "../ui/components.js";

render(
  <>
    <AppHeader page="playground" />
    <main>
      <Panel title="Cluster">
        <Ring view={{ nodes: [] }} />
      </Panel>
    </main>
  </>,
  document.body,
);
