/** Whether the TLS library has OpenSSL's security levels. BoringSSL, which Bun uses, has none. */
export const HAS_SECURITY_LEVELS: boolean = !('boringssl' in process.versions);
