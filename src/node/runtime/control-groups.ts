/**
 * The limits that Linux' control groups set for this process. The limit of a parent applies too, such as that of a
 * systemd slice, a Kubernetes pod or an ECS task. Node.js considers only the group of the process itself.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export class ControlGroups {
  readonly #root: string;
  readonly #memberships: string;
  #memoryFiles: readonly string[] | undefined;

  /** @param memberships the file that names the groups of this process */
  constructor(root = '/sys/fs/cgroup', memberships = '/proc/self/cgroup') {
    this.#root = root;
    this.#memberships = memberships;
  }

  /** In bytes; infinite without a limit. Each call reads the limits anew, because a container can be resized. */
  memoryLimit(): number {
    this.#memoryFiles ??= this.#folders('memory')
      .flatMap((folder) => ['memory.max', 'memory.high', 'memory.limit_in_bytes'].map((name) => join(folder, name)))
      .filter((file) => existsSync(file));
    return lowest(this.#memoryFiles.map((file) => Number(textOf(file))));
  }

  /** In cores; infinite without a quota. */
  cpuQuota(): number {
    return lowest(
      this.#folders('cpu').map((folder) => {
        const texts = ['cpu.max', 'cpu.cfs_quota_us', 'cpu.cfs_period_us'].map((name) => textOf(join(folder, name)));
        const [quota, period] = texts.join(' ').trim().split(/\s+/);
        return Number(quota) / Number(period);
      }),
    );
  }

  /** The group and its parents, in both versions of the hierarchy. In a container, some of them do not exist. */
  #folders(controller: string): string[] {
    const lines = textOf(this.#memberships).split('\n');
    return ['', controller].flatMap((hierarchy) => {
      const line = lines.find((each) => each.split(':')[1]?.split(',').includes(hierarchy) === true) ?? '';
      const names = line.split(':').slice(2).join(':').split('/');
      // The path of a group outside the namespace begins with "..".
      if (names.includes('..')) return [];
      return names.map((_, i) => join(this.#root, hierarchy, ...names.slice(0, i + 1)));
    });
  }
}

/** Empty if the file is missing or not permitted. */
function textOf(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch (error) {
    // That is no reason to forget a limit.
    if ((error as NodeJS.ErrnoException).code === 'EMFILE') throw error;
    return '';
  }
}

/** "max" and -1 mean that there is no limit. */
function lowest(limits: readonly number[]): number {
  return Math.min(...limits.filter((limit) => limit > 0));
}
