/** A final dot keeps the resolver from searching domains. TLS uses a name without it (RFC 6066, section 3). */
export const withoutFinalDot = (host: string): string => host.replace(/(?<=.)\.$/, '');
