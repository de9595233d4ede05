/** The HTTP paths of the gRPC methods, as in the google.api.http options of etcd's protocol definition. */

/** etcd has served the gateway below each of these, and clients still use all of them. */
export const PREFIXES = ["/v3", "/v3beta", "/v3alpha"] as const;

/** By service and method. A method that is not listed is available only through gRPC. */
export const PATHS: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  "etcdserverpb.KV": {
    Range: ["/kv/range"],
    Put: ["/kv/put"],
    DeleteRange: ["/kv/deleterange"],
    Txn: ["/kv/txn"],
    Compact: ["/kv/compaction"],
  },
  "etcdserverpb.Watch": { Watch: ["/watch"] },
  "etcdserverpb.Lease": {
    LeaseGrant: ["/lease/grant"],
    LeaseRevoke: ["/lease/revoke", "/kv/lease/revoke"],
    LeaseKeepAlive: ["/lease/keepalive"],
    LeaseTimeToLive: ["/lease/timetolive", "/kv/lease/timetolive"],
    LeaseLeases: ["/lease/leases", "/kv/lease/leases"],
  },
  "etcdserverpb.Cluster": {
    MemberAdd: ["/cluster/member/add"],
    MemberRemove: ["/cluster/member/remove"],
    MemberUpdate: ["/cluster/member/update"],
    MemberList: ["/cluster/member/list"],
    MemberPromote: ["/cluster/member/promote"],
  },
  "etcdserverpb.Maintenance": {
    Alarm: ["/maintenance/alarm"],
    Status: ["/maintenance/status"],
    Defragment: ["/maintenance/defragment"],
    Hash: ["/maintenance/hash"],
    HashKV: ["/maintenance/hashkv"],
    Snapshot: ["/maintenance/snapshot"],
    MoveLeader: ["/maintenance/transfer-leadership"],
    Downgrade: ["/maintenance/downgrade"],
  },
  "etcdserverpb.Auth": {
    AuthEnable: ["/auth/enable"],
    AuthDisable: ["/auth/disable"],
    AuthStatus: ["/auth/status"],
    Authenticate: ["/auth/authenticate"],
    UserAdd: ["/auth/user/add"],
    UserGet: ["/auth/user/get"],
    UserList: ["/auth/user/list"],
    UserDelete: ["/auth/user/delete"],
    UserChangePassword: ["/auth/user/changepw"],
    UserGrantRole: ["/auth/user/grant"],
    UserRevokeRole: ["/auth/user/revoke"],
    RoleAdd: ["/auth/role/add"],
    RoleGet: ["/auth/role/get"],
    RoleList: ["/auth/role/list"],
    RoleDelete: ["/auth/role/delete"],
    RoleGrantPermission: ["/auth/role/grant"],
    RoleRevokePermission: ["/auth/role/revoke"],
  },
  "v3lockpb.Lock": { Lock: ["/lock/lock"], Unlock: ["/lock/unlock"] },
  "v3electionpb.Election": {
    Campaign: ["/election/campaign"],
    Proclaim: ["/election/proclaim"],
    Leader: ["/election/leader"],
    Observe: ["/election/observe"],
    Resign: ["/election/resign"],
  },
};
