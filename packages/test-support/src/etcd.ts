/** The command line of a real etcd member, for tests and benchmarks that compare Quorate with etcd. */

export interface EtcdMember {
  readonly name: string;
  readonly directory: string;
  readonly clientUrl: string;
  /** The peer URL of every initial member by name, including this one. */
  readonly peerUrls: Readonly<Record<string, string>>;
}

export function etcdArguments({ name, directory, clientUrl, peerUrls }: EtcdMember): string[] {
  const peerUrl = peerUrls[name];
  if (peerUrl === undefined) throw new Error(`peerUrls has no entry for the member "${name}"`);
  const cluster = Object.entries(peerUrls).map(([member, url]) => `${member}=${url}`);
  return [
    ...["--name", name, "--data-dir", directory],
    ...["--listen-client-urls", clientUrl, "--advertise-client-urls", clientUrl],
    ...["--listen-peer-urls", peerUrl, "--initial-advertise-peer-urls", peerUrl],
    ...["--initial-cluster", cluster.join(",")],
  ];
}
