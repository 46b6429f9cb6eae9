#include "runtime/node/cluster/node_room.hpp"

namespace understudy {

void write_room(const node_room& room, message::NodeRoom::Builder to) {
  to.setMemoryRoom(room.memory);
  to.setDiskTotal(room.disk.space.total);
  to.setDiskAvailable(room.disk.space.available);
  to.setDiskLogReserve(static_cast<std::uint64_t>(room.disk.log_reserve));
  to.setMayHaveClients(room.may_have_clients);
  auto list = to.initReplicas(static_cast<unsigned>(room.replicas.size()));
  for (unsigned i = 0; const auto& [key, size] : room.replicas) {
    list[i].setKey(key.value);
    list[i].setData(static_cast<std::uint64_t>(size.data));
    list[i].setMemory(static_cast<std::uint64_t>(size.memory));
    list[i++].setDisk(static_cast<std::uint64_t>(size.disk));
  }
}

node_room read_room(message::NodeRoom::Reader from) {
  constexpr std::uint64_t disk_bytes_max = unlimited_room;
  const auto size_of = [](std::uint64_t bytes) {
    return static_cast<std::int64_t>(std::min(bytes, std::uint64_t{1} << 44));
  };
  node_room room{std::clamp(from.getMemoryRoom(), -unlimited_room, unlimited_room),
                 {{std::min(from.getDiskTotal(), disk_bytes_max),
                   std::min(from.getDiskAvailable(), disk_bytes_max)},
                  size_of(from.getDiskLogReserve())}};
  room.may_have_clients = from.getMayHaveClients();
  for (const auto each : from.getReplicas()) {
    room.replicas[{each.getKey()}] = {size_of(each.getData()), size_of(each.getMemory()),
                                      size_of(each.getDisk())};
    room.disk.largest_replica = std::max(room.disk.largest_replica, size_of(each.getData()));
  }
  return room;
}

}  // namespace understudy
