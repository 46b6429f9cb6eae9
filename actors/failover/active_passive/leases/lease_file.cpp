#include "actors/failover/active_passive/leases/lease_file.hpp"

#include "messages/wire.hpp"
#include "runtime/storage/log/segment_files.hpp"

#include <algorithm>
#include <array>
#include <cstring>

#include "messages/active_passive.capnp.h"

namespace understudy::active_passive {

namespace {

/// The room for one record: one sector, so that a torn write cannot damage the other record.
constexpr std::size_t slot_bytes = 512;
using slot = std::array<std::byte, slot_bytes>;

std::string lease_file_path(const std::string& directory) {
  return directory + "/promise";
}

/// Encodes `record` together with the id of the file `handle`, which a copy of the file lacks.
frame to_frame(const lease_record& record, const file& handle) {
  return make_frame<message::LeaseRecord>({}, [&](message::LeaseRecord::Builder encoded) {
    encoded.setSequence(record.sequence);
    encoded.setEpoch(record.grant.epoch.value);
    encoded.setHolder(record.grant.holder.value);
    encoded.setMaintenance(record.maintenance);
    encoded.setSince(record.since);
    encoded.setDiskId(record.disk_id);
    encoded.setFileId(file_id_of(handle));
  });
}

/// Decodes one slot. Returns nullopt if the slot does not contain a complete record.
std::optional<lease_record> read_slot(const slot& bytes, const file& handle) {
  std::optional<lease_record> record;
  // The slot is padded after the first frame. Ignore the error that the padding causes.
  wire_reader reader{{.bytes_max = slot_bytes}};
  (void)reader.consume(
      bytes,
      [&](const frame& f) {
        if (record || f.type() != capnp::typeId<message::LeaseRecord>()) return;
        opened_frame opened{f};
        auto encoded = opened.body<message::LeaseRecord>();
        // Only the epoch and the maintenance flag are valid in every file.
        record = lease_record{
            encoded.getSequence(), {{encoded.getEpoch()}, {}}, encoded.getMaintenance()};

        // A copy, as from a backup, may lack later grants, so it proves no holder and no merge.
        if (is_copy(handle, encoded.getFileId())) return;
        record->grant.holder = {encoded.getHolder()};
        record->since = encoded.getSince();
        record->disk_id = encoded.getDiskId();
      },
      [](frame_error) {});
  return record;
}

bool is_blank(const slot& bytes) {
  return std::ranges::all_of(bytes, [](std::byte each) { return each == std::byte{}; });
}

/// Writes and syncs the first record again, before the second record is written.
///
/// Suppose that the sync of the first record has failed, and that a restarted process has loaded
/// the record from the page cache. If a power loss then tore the second record, the file would have
/// no readable record, and so would count as corrupted.
status rewrite_first_record(file& handle) {
  slot bytes{};
  if (auto read = handle.read_at(slot_bytes, bytes); !read) return read.error();
  if (auto written = handle.write_at(slot_bytes, bytes); !written) return written;
  return handle.sync();
}

}  // namespace

result<lease_record> load_lease_record(disk& from, const std::string& directory) {
  // A node without the file has never granted a lease, or has lost its disk.
  auto file = from.open(lease_file_path(directory), open_mode::read);
  if (!file) {
    if (file.error().code == errc::not_found) return lease_record{};
    return file.error();
  }

  // Take the newer of the two records. The other one may be torn.
  std::array<slot, 2> slots{};
  lease_record newest;
  for (std::size_t i = 0; i < slots.size(); ++i) {
    auto read = (*file)->read_at(i * slot_bytes, slots[i]);
    if (!read) return read.error();
    if (auto record = read_slot(slots[i], **file); record && record->sequence > newest.sequence)
      newest = *record;
  }

  // A torn first write, which goes to slot 1, is harmless. Slot 0 is written only after the first
  // write has completed.
  if (newest.sequence == 0 && !is_blank(slots[0]))
    return failure{errc::corrupted, lease_file_path(directory) + " is corrupted"};
  return newest;
}

status save_lease_record(disk& to, const std::string& directory, const lease_record& record) {
  if (auto created = to.make_directory(directory); !created) return created;
  auto file = to.open(lease_file_path(directory), open_mode::create);
  if (!file) return file.error();
  if (record.sequence == 2)
    if (auto rewritten = rewrite_first_record(**file); !rewritten) return rewritten;

  // A slot holds one frame with its checksum, and is padded with zeros.
  const auto f = to_frame(record, **file);
  const auto header = wire_header(f);
  slot bytes{};
  std::copy(header.begin(), header.end(), bytes.begin());
  std::copy(f.payload().begin(), f.payload().end(), bytes.begin() + wire_header_bytes);

  // The slots alternate, so the previous record stays intact if this write is torn.
  const auto offset = record.sequence % 2 * slot_bytes;
  if (auto written = (*file)->write_at(offset, bytes); !written) return written;
  if (auto synced = (*file)->sync(); !synced) return synced;

  // Sync the directory entries for the first two records, because the file's name may not be
  // durable before then.
  if (record.sequence > 2) return done{};
  if (auto directory_synced = to.sync_directory(directory); !directory_synced)
    return directory_synced;
  return to.sync_directory("");
}

}  // namespace understudy::active_passive
