import { execFile } from 'node:child_process'
import { cp } from 'node:fs/promises'
import { basename } from 'node:path'
import { promisify } from 'node:util'
import { projectRoot as root } from '../support/project-root.ts'

const NOT_SOURCE = /^(node_modules|dist|coverage|broker-data|\.git|\.build.*|\.replay)$/

/**
 * Makes a repository with one commit of this checkout's sources, also of the uncommitted ones.
 * @param edit changes the copy before the commit
 */
export async function commitCopy(
  checkout: string,
  edit?: (checkout: string) => Promise<void>,
): Promise<void> {
  const git = (...args: string[]): Promise<unknown> =>
    promisify(execFile)('git', args, { cwd: checkout })
  await cp(root, checkout, {
    recursive: true,
    filter: path => path === root || !NOT_SOURCE.test(basename(path)),
  })
  await edit?.(checkout)
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@localhost']
  await git('init')
  await git('add', '.')
  await git(...author, 'commit', '--quiet', '--no-gpg-sign', '--message', 'copy')
}
