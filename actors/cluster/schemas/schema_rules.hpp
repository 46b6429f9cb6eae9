#pragma once
/// The schema check: pure functions that compare the stored types of a program with the cluster's
/// schema catalog, by the evolution rules of Cap'n Proto and the rules of stored_names.hpp.
///
/// A version that the catalog lists always passes, because each later version was compared with
/// it. This allows rollbacks, and restarts during a rolling upgrade. An accepted change breaks that
/// chain, so the earlier versions are then compared like new ones.
///
/// A new version is compared with all earlier versions. Either side may have further fields and
/// enumerants. The catalog forgets a version of a type only for a version with all of its fields.
/// Suppose that version 2 adds `note @2 :Text` and is rolled back, and that version 3 adds
/// `count @2 :Int32`. Version 3 can follow version 1, but would misread the records of version 2.
///
/// A restore is checked like a start on the backup's data. The backup's catalog then replaces what
/// the cluster knows about the restored services, so that later versions are compared with it too.
///
/// `accepted` is the value of the option `--accept-schema-change`. The value is a hash of the
/// incompatible changes, so an option that stays in a unit file accepts no later mistake.

#include "actors/cluster/schemas/schema_catalog.hpp"

namespace understudy {

/// Checks that `own` can read the data that the versions in the encoded `catalog` have stored.
/// @returns true if the catalog already lists `own`, and false if add_schemas() would change it.
///   Errors: corrupted, and invalid_config with the changed fields and the value for `accepted`.
result<bool> check_schemas(std::string_view catalog, const program_schemas& own,
                           std::string_view accepted = {});

/// Returns the encoded `catalog` with `own`, and without the types that an accepted change
/// replaces. Forgets the oldest versions beyond catalog_bytes_max. Errors: as for check_schemas(),
/// and invalid_config if `own` alone is too large.
result<std::string> add_schemas(std::string_view catalog, const program_schemas& own,
                                std::string_view accepted = {});

/// Like add_schemas() for the last of `versions`, which must not be empty. First adds the others,
/// which have run on one node while its view did not list them. Skips those that `catalog` refuses,
/// and those before a listed one, because an accepted change may have replaced them.
result<std::string> add_versions(std::string_view catalog,
                                 const std::vector<program_schemas>& versions,
                                 std::string_view accepted = {});

/// Returns the encoded `catalog` without the types and names of any service outside `services`.
/// Errors: corrupted.
result<std::string> select_services(std::string_view catalog,
                                    const std::set<std::string>& services);

/// Returns the encoded `catalog` without the types and names of the deleted `service`. The versions
/// that had them are no longer listed, because the name may next belong to other data. Errors:
/// corrupted.
result<std::string> forget_service(std::string_view catalog, const std::string& service);

/// Like add_schemas() for the catalog of a backup. A refusal advises on the restore.
result<std::string> add_schemas_to_backup(std::string_view catalog, const program_schemas& own,
                                          std::string_view accepted);

/// Returns the encoded `catalog` after a restore. The restored services get the types and names of
/// `restored`, and the other services keep theirs. A version stays listed only if it was compared
/// with both kinds of data. Errors: as for add_schemas().
result<std::string> adopt_restored_catalog(std::string_view catalog, catalog_update restored);

}  // namespace understudy
