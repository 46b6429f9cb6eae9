#include "runtime/node/cluster/node_room.hpp"

namespace understudy {

void write_room(const node_room& room, message::NodeRoom::Builder to) {
  to.setMemoryRoom(room.memory);
  to.setDiskTotal(room.disk.space.total);
  to.setDiskAvailable(room.disk.space.available);
  to.setDiskLogReserve(static_cast<std::uint64_t>(room.disk.log_reserve));
  to.setMayBeCopy(room.may_be_copy);
  to.setMayHaveClients(room.may_have_clients);
  to.setIsUpgraded(room.is_upgraded);
  auto list = to.initReplicas(static_cast<unsigned>(room.replicas.size()));
  for (unsigned i = 0; const auto& [key, size] : room.replicas) {
    auto entry = list[i++];
    entry.setKey(key.value);
    entry.setData(static_cast<std::uint64_t>(size.data));
    entry.setMemory(static_cast<std::uint64_t>(size.memory));
    entry.setDisk(static_cast<std::uint64_t>(size.disk));
  }

  auto unused = to.initUnusedServices(static_cast<unsigned>(room.unused_services.size()));
  for (unsigned i = 0; const auto& [name, service] : room.unused_services) {
    auto entry = unused[i++];
    entry.setName(name);
    entry.setBytes(service.bytes);
    entry.setIsAwaited(service.is_awaited);
  }
}

node_room read_room(message::NodeRoom::Reader from) {
  // The planner adds up the sizes of many replicas, so their bound is far below that of a disk.
  constexpr std::uint64_t disk_bytes_max = unlimited_room;
  const auto size_of = [](std::uint64_t bytes) {
    constexpr std::uint64_t replica_bytes_max = std::uint64_t{1} << 44;
    return static_cast<std::int64_t>(std::min(bytes, replica_bytes_max));
  };
  node_room room{std::clamp(from.getMemoryRoom(), -unlimited_room, unlimited_room),
                 {{std::min(from.getDiskTotal(), disk_bytes_max),
                   std::min(from.getDiskAvailable(), disk_bytes_max)},
                  size_of(from.getDiskLogReserve())}};
  room.may_be_copy = from.getMayBeCopy();
  room.may_have_clients = from.getMayHaveClients();
  room.is_upgraded = from.getIsUpgraded();

  // The message omits the largest replica, which follows from the list.
  for (const auto each : from.getReplicas()) {
    room.replicas[{each.getKey()}] = {size_of(each.getData()), size_of(each.getMemory()),
                                      size_of(each.getDisk())};
    room.disk.largest_replica = std::max(room.disk.largest_replica, size_of(each.getData()));
  }

  for (const auto each : from.getUnusedServices())
    room.unused_services[each.getName()] = {static_cast<std::uint64_t>(size_of(each.getBytes())),
                                            each.getIsAwaited()};
  return room;
}

}  // namespace understudy
