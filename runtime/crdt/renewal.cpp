#include "runtime/crdt/renewal.hpp"

#include "runtime/crdt/varint.hpp"

namespace understudy::crdt {

std::string encode_renewal(const value_version& renewal) {
  std::string bytes;
  put_fixed64(renewal.id.origin.value, bytes);
  put_varint(renewal.id.number, bytes);
  put_fixed64(renewal.timestamp.value, bytes);
  put_text(renewal.node, bytes);
  put_signed_varint(renewal.deadline_ms, bytes);
  put_signed_varint(renewal.alive_at_ms, bytes);
  put_text(renewal.record, bytes);
  return bytes;
}

value_version decode_renewal(std::string_view bytes) {
  varint_reader in{bytes};
  return {{{in.fixed64()}, in.varint()},
          {in.fixed64()},
          in.text(),
          in.signed_varint(),
          in.signed_varint(),
          in.text()};
}

std::optional<value_version> find_unobserved_original(const cell_map& record_cells,
                                                      const entry& writer_entry) {
  if (const auto* renewals = record_cells.find(renewal_cell_id))
    for (const auto& each : renewals->siblings)
      if (auto renewal = decode_renewal(each.value); !writer_entry.supersedes(renewal.id))
        return renewal;
  return std::nullopt;
}

}  // namespace understudy::crdt
