#include "actors/replication/replica/snapshots/key_export.hpp"

#include "actors/entity/work/stored_record.hpp"
#include "runtime/core/bytes.hpp"

#include <vector>

#include "messages/snapshot.capnp.h"

namespace understudy {

std::string export_keys(const exported_keys& keys,
                        std::optional<idempotency_table::cursor>& position) {
  // A restore submits the keys of one part at once, each as a request of its own.
  constexpr std::size_t keys_per_part_max = 512;
  const auto reply_offset = keys.fingerprint_offset + sizeof(std::uint64_t);
  std::vector<std::pair<std::uint64_t, idempotency_table::entry>> found;
  position = keys.table->scan(*position, keys_per_part_max * idempotency_table::overhead_bytes,
                              [&](std::uint64_t key, const auto& kept) {
                                if (kept.result.size() >= reply_offset)
                                  found.emplace_back(key, kept);
                              });
  if (found.empty()) return {};

  return entities::serialize<message::SavedKeys>([&](auto part) {
    auto listed = part.initKeys(static_cast<unsigned>(found.size()));
    for (unsigned i = 0; i < listed.size(); ++i) {
      const auto& [key, kept] = found[i];
      listed[i].setKey(key);
      listed[i].setFingerprint(get_u64(kept.result.data() + keys.fingerprint_offset));
      listed[i].setReply(data_of(kept.result.substr(reply_offset)));
      listed[i].setExpiresMillis(kept.time_ms + std::int64_t{kept.lifetime.seconds} * 1000);
      if (kept.lifetime.is_temporary)
        listed[i].setTemporarySeconds(static_cast<std::uint16_t>(kept.lifetime.seconds));
      listed[i].setLacksTopBit(keys.lacks_top_bit);
    }
  });
}

}  // namespace understudy
