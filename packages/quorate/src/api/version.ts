/** The version of etcd whose API this server implements. Clients enable features by it, so it consists of plain numbers. */
export const API_VERSION = "3.6.0";
