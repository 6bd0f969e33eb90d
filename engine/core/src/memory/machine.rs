//! Derives the default memory limit from physical memory and cgroup limits.

use std::path::Path;

/// The memory that is assumed if the operating system does not report any.
const FALLBACK_BYTES: usize = 8 << 30;
/// Memory that a process needs regardless of its jobs: code, buffers, caches.
const RESERVED_BYTES: usize = 256 << 20;
/// The share of the remainder that jobs may hold. The rest covers batches in flight and the
/// allocator.
const BUDGET_PERCENT: usize = 70;

/// Returns the default memory limit of this process, in bytes. It derives from the physical memory
/// or the cgroup limit, whichever is smaller.
#[must_use]
pub fn default_process_limit() -> usize {
    limit_for(available_bytes(Path::new("/")).unwrap_or(FALLBACK_BYTES))
}

fn limit_for(available_bytes: usize) -> usize {
    let share = available_bytes.saturating_sub(RESERVED_BYTES) / 100 * BUDGET_PERCENT;
    share.max(available_bytes / 4)
}

/// Reads `/proc` and the cgroup file systems below `root`.
fn available_bytes(root: &Path) -> Option<usize> {
    let read = |path: &str| std::fs::read_to_string(root.join(path)).unwrap_or_default();
    let (groups, mounts) = (read("proc/self/cgroup"), read("proc/self/mountinfo"));
    let limits = mounts.lines().filter_map(|mount| cgroup_limit(root, mount, &groups));
    limits.chain(physical_bytes(&read("proc/meminfo"))).min()
}

fn physical_bytes(meminfo: &str) -> Option<usize> {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    total.split_whitespace().next()?.parse::<usize>().ok()?.checked_mul(1024)
}

/// Returns the smallest limit of this process's cgroup and its ancestors, if a line of `mountinfo`
/// describes a cgroup hierarchy that has one. `groups` is the content of `/proc/self/cgroup`.
fn cgroup_limit(root: &Path, mount: &str, groups: &str) -> Option<usize> {
    let has_memory = |list: &str| list.split(',').any(|name| name == "memory");
    let (place, file_system) = mount.split_once(" - ")?;
    let (is_v2, files): (_, &[&str]) = match file_system.split(' ').collect::<Vec<_>>()[..] {
        ["cgroup2", ..] => (true, &["memory.max", "memory.high"]),
        ["cgroup", _, options] if has_memory(options) => (false, &["memory.limit_in_bytes"]),
        _ => return None,
    };
    let group = groups.lines().find_map(|line| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        (if is_v2 { controllers.is_empty() } else { has_memory(controllers) }).then_some(group)
    })?;
    // A container mounts only its own subtree of the hierarchy.
    let mut place = place.split(' ').skip(3);
    let (subtree, mount_point) = (place.next()?, place.next()?);
    let group = Path::new(group).strip_prefix(subtree).unwrap_or(Path::new(""));
    let mount_point = root.join(mount_point.trim_start_matches('/'));
    let directories = group.ancestors().map(|group| mount_point.join(group));
    let files = directories.flat_map(|directory| files.iter().map(move |it| directory.join(it)));
    // No limit is "max" in version 2, and a huge number in version 1.
    files.filter_map(|file| std::fs::read_to_string(file).ok()?.trim().parse().ok()).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMINFO: (&str, &str) = ("proc/meminfo", "MemTotal:    4194304 kB\nMemFree: 1 kB\n");
    const V2: (&str, &str) =
        ("proc/self/mountinfo", "30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw\n");

    fn available(files: &[(&str, &str)]) -> Option<usize> {
        let root = tempfile::tempdir().unwrap();
        for (path, content) in files {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, content).unwrap();
        }
        available_bytes(root.path())
    }

    #[test]
    fn physical_memory_counts_without_a_cgroup_limit() {
        assert_eq!(available(&[]), None);
        assert_eq!(available(&[MEMINFO]), Some(4 << 30));
        let unlimited = [("proc/self/cgroup", "0::/\n"), ("sys/fs/cgroup/memory.max", "max\n")];
        assert_eq!(available(&[MEMINFO, V2, unlimited[0], unlimited[1]]), Some(4 << 30));
    }

    #[test]
    fn the_smallest_limit_of_a_v2_group_and_its_ancestors_counts() {
        let files = [
            MEMINFO,
            V2,
            ("proc/self/cgroup", "0::/system.slice/rainstorm.service\n"),
            ("sys/fs/cgroup/system.slice/rainstorm.service/memory.max", "2147483648\n"),
            ("sys/fs/cgroup/system.slice/memory.max", "1073741824\n"),
            ("sys/fs/cgroup/user.slice/memory.max", "4096\n"),
        ];
        assert_eq!(available(&files), Some(1 << 30));
    }

    #[test]
    fn a_v1_limit_is_found_on_the_host_and_in_a_container() {
        let groups = ("proc/self/cgroup", "5:cpu,cpuacct:/other\n4:memory:/docker/a1\n0::/\n");
        let host = "40 36 0:36 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n";
        let container = host.replace(" / ", " /docker/a1 ");
        let top = "sys/fs/cgroup/memory/memory.limit_in_bytes";
        let own = ("sys/fs/cgroup/memory/docker/a1/memory.limit_in_bytes", "536870912\n");
        let (mounts, unlimited) = ("proc/self/mountinfo", (top, "9223372036854771712\n"));
        assert_eq!(available(&[MEMINFO, groups, (mounts, host), unlimited]), Some(4 << 30));
        assert_eq!(available(&[MEMINFO, groups, (mounts, host), unlimited, own]), Some(512 << 20));
        assert_eq!(
            available(&[MEMINFO, groups, (mounts, &container), (top, own.1)]),
            Some(512 << 20)
        );
    }

    #[test]
    fn the_limit_leaves_room_for_the_process() {
        let megabytes = |available: usize| limit_for(available << 20) >> 20;
        assert_eq!([128, 512, 16_384].map(megabytes), [32, 179, 11_289]);
    }
}
