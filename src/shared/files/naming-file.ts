/**
 * A handler for catch(): adds the file to an error of the system, and throws it. Node names a file
 * only in errors of calls that take a path, so a failed read or write has none.
 */
export function namingFile(file: string): (error: NodeJS.ErrnoException) => never {
  return error => {
    if (/^E[A-Z]+$/.test(error.code ?? '') && error.path === undefined) {
      Object.assign(error, { path: file, message: `${error.message} '${file}'` })
    }
    throw error
  }
}
