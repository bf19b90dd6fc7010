/** The part of a `FileHandle` of Node.js that backups need. */
export interface OpenFile {
  read(into: Buffer, start: number, length: number, offset: number): Promise<{ readonly bytesRead: number }>;
  write(
    bytes: Uint8Array,
    start: number,
    length: number,
    offset: number,
  ): Promise<{ readonly bytesWritten: number }>;
  appendFile(bytes: Uint8Array): Promise<void>;
  stat(): Promise<FileStatus>;
  truncate(length: number): Promise<void>;
  sync(): Promise<void>;
  datasync(): Promise<void>;
  close(): Promise<void>;
}

export interface FileStatus {
  readonly size: number;
}

/** The part of `node:fs/promises` that backups need. Unlike a `Disk`, it takes paths, and other programs can change its files. */
export interface Files {
  /** A directory can be opened too, to sync it. */
  open(path: string, flags?: 'ax' | 'wx+', mode?: number): Promise<OpenFile>;
  stat(path: string): Promise<FileStatus>;
  readdir(path: string): Promise<string[]>;
  mkdir(path: string, options: { readonly recursive: true; readonly mode: number }): Promise<unknown>;
  rename(from: string, to: string): Promise<void>;
  rm(path: string, options: { readonly force: true; readonly recursive?: true }): Promise<void>;
}
