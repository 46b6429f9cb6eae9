understudy_test(loss_test LABEL unit
                SOURCES loss_files_test.cpp loss_journal_test.cpp ../disk/disk_backends.cpp
                LINK understudy::live understudy::simulator)
