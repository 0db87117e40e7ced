count: ENC[AES256_GCM,data:/g==,iv:OauQVJSEawgSX4YhpUuwCbDZP71xf6QBEDq/Vd2nhfk=,tag:yHbHhd6cG8gw2fJmZ33ojQ==,type:int]
ratio: ENC[AES256_GCM,data:RQpv,iv:T//+9q3RO0ew1yJHba+7/Jy3liAsA4gFbw567rH5+5E=,tag:a1iUuQLWdCQiFwNbsUB90A==,type:float]
enabled: ENC[AES256_GCM,data:58wGFg==,iv:UKhA8j8Ja53UCSacx76JUU9F4VYykk02XoyyJxrPqHw=,tag:N723KXJY0B1noxMFzOmnsw==,type:bool]
nothing: null
date: ENC[AES256_GCM,data:T+a6Bk8CovxvCqUXcigWNef8WMc=,iv:uXuvVQDYuMHt9Nh7cApxsaAMP+gpCHENm7UpeIAxOEE=,tag:CrQUWqT2EWP5hbAPGqeB7A==,type:time]
mode_unencrypted: 1.5
list:
    - ENC[AES256_GCM,data:xn5BpUnkBe7kcaWYWC0JkQefEEo=,iv:4A87e7WD3Q5Zc2G+773HkMwEdm+1OZwIxEBUmpbl+wA=,tag:NXznhrDadOJFaBC0IaHQNA==,type:comment]
    - ENC[AES256_GCM,data:SWkf,iv:5/ktWa0GhcGbf0vpsGPOMZMWvybDJCNvUxUXGp1dnKM=,tag:TeA0wUgV0G4n12Tzehycew==,type:str]
    - nested:
        deep:
            - ENC[AES256_GCM,data:Kg==,iv:h4/Xxk6eW8F5TUvuD8PbgyEh9TrwubHNUPuIyRzFL3M=,tag:zQnX3qhHTGyUF8Rp91pR3w==,type:int]
            - ENC[AES256_GCM,data:X4EdgaY=,iv:I3y2FkSLCalMOjhkHN4TVUvbeRTaHfeQBXdPiNdNFtU=,tag:pwobatMJeDoRvRAbRx/FsQ==,type:bool]
none: []
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBJYXMzTHorN0VSaUNHSUhr
            SGdoL2crLzN0cEg1T0Q5QVVraWVVM2VCcUNZCmRZOTB2NnBwYXdRMDBtS3J0WXRu
            WEhuczJNSU45amJmZlVEWmFtaU15OFkKLS0tIHFialBScHlaVEpBVlVsd1ZRaTNH
            SndJRVIxUnk2VlVpVm1PNjdNamNmMnMKseusAqHUMGKzq/lNLQQswiC67sSgvTAD
            dPHtCa2TWgleFLsEeW/enj3dsyE+sNn6i5vxumYjaLi4MjsnMXe46A==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1jthpydcdwapnsu86uj7frh4dq09xdvhkx46j9sh755nyz8jj7drsd7w72r
    lastmodified: "2026-12-26T15:13:48Z"
    mac: ENC[AES256_GCM,data:oQmg896w7KjgydltnJYrtMeyNsAcwV4Vxw/mvKzLZbJ22mDeGMRF6fNW7NPPnCpaIjRjp9rQ2XfF/JYixpJ3G6x5Px5P6e6Mo+BJ6Ua+6shrbFEARJOttdaq/gbGvityWfj/Dt88MZbV3gnvb7AH9DYMp4fLuJGm7h9G7BuIp9M=,iv:A6kRhZfSuoIrZDWPTrGllfAkkuGLP27yTneMX9uW0Wk=,tag:BpZFUqnsdXvQr5nGWp+UNg==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1
