/** etcdserverpb.Auth. Changes go through the log, and queries are linearizable reads. */
import type { DescMethod, MessageShape } from "@bufbuild/protobuf";
import { Auth } from "../../protocol/gen/auth_pb.js";
import type { Permission_Type, Permission as PermissionMessage } from "../../protocol/gen/authpb_pb.js";
import { encode } from "../../protocol/rpc.js";
import {
  AuthFaults,
  type AuthRecordFields,
  type AuthState,
  applyAuthChange,
  decodeAuthRecord,
  enableFault,
  encodeAuthRecord,
  FeatureVersion,
  KvMachine,
  type Permission,
  PermissionType,
  ROOT,
  raiseFeatureVersionCommand,
  sortedNames,
} from "../../store/index.js";
import type { CallContext } from "../../transport/context.js";
import type { Method } from "../../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import type { Backend } from "../backend.js";
import { faultError } from "../errors.js";
import { type Header, headerAt } from "../header.js";
import { Lane } from "../lanes.js";
import { decodeRequest } from "../pipeline/decode-request.js";
import type { RpcEndpoint } from "../pipeline/pipeline.js";
import { implement } from "../pipeline/service.js";
import { propose, read, timeoutOf } from "../store-access.js";
import type { Authority } from "./authority.js";
import { logIn } from "./login.js";
import { isBcryptHash, type Passwords } from "./passwords.js";

const EMPTY = new Uint8Array(0);
/** Anyone can send logins, and they stay in memory while they wait for a thread. */
const MAX_LOGIN_BYTES = 16 * 1024;
const ROOT_PERMISSION: Permission = { type: PermissionType.READWRITE, key: EMPTY, rangeEnd: Uint8Array.of(0) };

export function authRoutes(backendNow: () => Backend, authority: Authority, passwords: Passwords): RpcEndpoint[] {
  const { method } = Auth;
  /** The responses to all changes consist of a header. */
  const changing = <M extends DescMethod>(
    { input }: M,
    changeOf: (request: MessageShape<M["input"]>, context: CallContext) => AuthRecordFields | Promise<AuthRecordFields>,
  ): Method => ({
    kind: "unary",
    handle: async (bytes, context) =>
      commit(backendNow(), await changeOf(decodeRequest<M["input"]>(input, bytes), context), context),
  });
  const query = <T>(context: CallContext, select: (auth: AuthState) => T): Promise<T & { header: Header }> => {
    const backend = backendNow();
    return read(backend, context, false, ({ auth, currentRevision }) => ({
      ...select(auth),
      header: headerAt(backend, currentRevision),
    }));
  };

  return implement(Auth, {
    authenticate: {
      kind: "unary",
      handle: async (bytes, context) => {
        if (bytes.length > MAX_LOGIN_BYTES)
          throw new GrpcError(
            GrpcCode.INVALID_ARGUMENT,
            `quorate: the login request has ${bytes.length} bytes, but may have at most ${MAX_LOGIN_BYTES}: check the name and password`,
          );
        const { input, output } = method.authenticate;
        return encode(output, await logIn({ backend: backendNow(), authority, passwords }, decodeRequest(input, bytes), context));
      },
    },
    authStatus: (_request, context) => query(context, ({ enabled, revision }) => ({ enabled, authRevision: BigInt(revision) })),
    authEnable: changing(method.authEnable, async (_request, context) => {
      const { fault } = await query(context, (auth) => ({ fault: auth.enabled ? undefined : enableFault(auth) }));
      if (fault === null) await backendNow().features.requireSealed(timeoutOf(context));
      else if (fault !== undefined) throw faultError(fault);
      return { kind: "enable" };
    }),
    authDisable: changing(method.authDisable, () => ({ kind: "disable" })),

    userAdd: changing(method.userAdd, async ({ name, password, options }, context) => {
      const noPassword = options?.noPassword === true;
      return { kind: "userAdd", name, flag: noPassword, hash: noPassword ? EMPTY : await passwords.hash(password, context) };
    }),
    userChangePassword: changing(method.userChangePassword, async ({ name, password, hashedPassword }, context) => ({
      kind: "userChangePassword",
      name,
      hash: password === "" ? givenHash(hashedPassword) : await passwords.hash(password, context),
    })),
    userDelete: changing(method.userDelete, ({ name }) => ({ kind: "userDelete", name })),
    userGrantRole: changing(method.userGrantRole, ({ user, role }) => ({ kind: "userGrantRole", name: user, roles: [role] })),
    userRevokeRole: changing(method.userRevokeRole, ({ name, role }) => ({ kind: "userRevokeRole", name, roles: [role] })),
    userList: (_request, context) => query(context, ({ users }) => ({ users: sortedNames(users.keys()) })),
    userGet: ({ name }, context) =>
      query(context, ({ users }) => {
        const user = users.get(name);
        if (user === undefined) throw faultError(AuthFaults.USER_NOT_FOUND);
        return { roles: [...user.roles] };
      }),

    roleAdd: changing(method.roleAdd, ({ name }) => ({ kind: "roleAdd", name })),
    roleDelete: changing(method.roleDelete, ({ role }) => ({ kind: "roleDelete", name: role })),
    roleGrantPermission: changing(method.roleGrantPermission, ({ name, perm }) => ({
      kind: "roleGrantPermission",
      name,
      permissions: perm === undefined ? [] : [{ type: perm.permType, key: perm.key, rangeEnd: perm.rangeEnd }],
    })),
    roleRevokePermission: changing(method.roleRevokePermission, ({ role, key, rangeEnd }) => ({
      kind: "roleRevokePermission",
      name: role,
      permissions: [{ type: PermissionType.READ, key, rangeEnd }],
    })),
    roleList: (_request, context) => query(context, ({ roles }) => ({ roles: sortedNames(roles.keys()) })),
    roleGet: ({ role: name }, context) =>
      query(context, ({ roles }) => {
        const role = roles.get(name);
        if (role === undefined) throw faultError(AuthFaults.ROLE_NOT_FOUND);
        return { perm: (name === ROOT ? [ROOT_PERMISSION] : role.permissions).map(permissionMessage) };
      }),
  });
}

/** Only a change that adds a first user or role raises the feature version, which rules out a rollback. */
async function commit(backend: Backend, change: AuthRecordFields, context: CallContext): Promise<Uint8Array> {
  const body = encodeAuthRecord(change);
  const { isAvailable, revision } = await read(backend, context, false, ({ auth, currentRevision }) => ({
    isAvailable: auth.isAvailable,
    revision: currentRevision,
  }));
  if (!isAvailable) {
    const { auth } = new KvMachine();
    const fault = applyAuthChange(auth, decodeAuthRecord(body));
    if (fault !== null) throw faultError(fault);
    if (auth.bytes === 0) return encode(Auth.method.authDisable.output, { header: headerAt(backend, revision) });
    await backend.features.require(FeatureVersion.auth, "adding a user or role", timeoutOf(context));
  }
  const response = await propose(backend, "auth", body, context);
  await recordCommitted(backend, context);
  return response;
}

/**
 * A member stores its commit index only together with later entries. If it restarted without a leader, it would therefore serve
 * stale reads by the rules from before the last change. The command has no effect, and the change stands even if it fails.
 */
async function recordCommitted({ node }: Backend, context: CallContext): Promise<void> {
  const options = { caller: Lane.system, timeoutMs: timeoutOf(context) };
  await node.propose(raiseFeatureVersionCommand(FeatureVersion.auth), options).catch(() => undefined);
}

/** As in etcd, a change without a password and without a hash leaves the user with no valid password. */
function givenHash(base64: string): Uint8Array {
  const hash = Buffer.from(base64, "base64");
  if (base64 === "" || isBcryptHash(hash)) return hash;
  throw new GrpcError(GrpcCode.INVALID_ARGUMENT, "quorate: hashedPassword must be a bcrypt hash in base64");
}

function permissionMessage({ type, key, rangeEnd }: Permission): Pick<PermissionMessage, "permType" | "key" | "rangeEnd"> {
  return { permType: type as Permission_Type, key, rangeEnd };
}
